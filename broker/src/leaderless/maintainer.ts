/** Takes the calls of maintain(), and runs their rounds. */
import { integer, readFields, Slots, withDefault } from 'waymark/internal'
import { newRoundMemory, Round } from './maintenance.ts'
import type { MaintainedTopic, MaintenanceReport } from './maintenance-types.ts'
import { expectArray, invalid, type LogParts, type WritableStore } from './parts.ts'
import type { Topic } from './runs.ts'

const RETENTION_LIMIT = withDefault(-1, integer(-1))

export class Maintainer {
  readonly #parts: LogParts<WritableStore>
  readonly #roundMemory = newRoundMemory()
  readonly #rounds = new Slots(1)
  /** The rounds that have not begun, by their topics. */
  readonly #nextRounds = new Map<string, Promise<MaintenanceReport>>()

  constructor(parts: LogParts<WritableStore>) {
    this.#parts = parts
  }

  /** @throws INVALID_REQUEST */
  maintain(topics: readonly MaintainedTopic[]): Promise<MaintenanceReport> {
    const parts = this.#parts
    const checked = checkTopics(parts.store, topics)
    const key = JSON.stringify(checked)
    const round =
      this.#nextRounds.get(key) ??
      this.#rounds.run(async () => {
        // A free slot runs this at once, before the round is in the map.
        await undefined
        this.#nextRounds.delete(key)
        return await new Round(parts, this.#roundMemory).run(checked)
      })
    this.#nextRounds.set(key, round)
    return round
  }
}

function checkTopics(store: WritableStore, topics: readonly MaintainedTopic[]): Topic[] {
  expectArray(topics, 'topics')
  const named = new Set<string>()
  const topicId = (given: unknown, name: string): string => {
    const id = store.route({ topicId: given as string, partition: 0 }).topicId
    if (named.has(id)) throw invalid(`${name} names the topic ${id} a second time`)
    named.add(id)
    return id
  }
  const fields = { topicId, retentionMs: RETENTION_LIMIT, retentionBytes: RETENTION_LIMIT }
  return Array.from(topics, (topic, i) => readFields<Topic>(topic, `topics[${i}]`, fields))
}
