/** Topics and rights that a test changes by hand, in place of a broker's registry. */
import { randomUUID } from 'node:crypto'
import type { NamedTopic } from '../../../src/groups/consumer/subscriptions.ts'
import type { ConsumerSettings } from '../../../src/groups/groups-partition.ts'

export const TIMES = { sessionMs: 45_000, heartbeatMs: 3000 } as const

export class FakeTopics {
  revision = 0
  readonly #byName = new Map<string, NamedTopic>()
  readonly #hidden = new Set<string>()

  /** @param sizes the number of partitions, by name */
  constructor(sizes: Readonly<Record<string, number>> = {}) {
    for (const [name, partitions] of Object.entries(sizes)) this.set(name, partitions)
  }

  get(name: string): NamedTopic | undefined {
    return this.#byName.get(name)
  }

  all(): NamedTopic[] {
    return [...this.#byName.values()]
  }

  /** Creates a topic, or gives it more partitions. */
  set(name: string, partitions: number): void {
    this.#byName.set(name, { name, partitions, topicId: this.get(name)?.topicId ?? randomUUID() })
    this.revision++
  }

  delete(name: string): void {
    this.#byName.delete(name)
    this.revision++
  }

  hide(name: string, principal: string): void {
    this.#hidden.add(`${principal} ${name}`)
    this.revision++
  }

  mayDescribe(principal: string, name: string): boolean {
    return !this.#hidden.has(`${principal} ${name}`)
  }
}

export function fakeSettings(topics: FakeTopics = new FakeTopics()): ConsumerSettings {
  return {
    topics,
    mayDescribe: ({ principal }, name) => topics.mayDescribe(principal, name),
    timesOf: () => TIMES,
    warn() {},
    refreshTopics: async () => {},
  }
}
