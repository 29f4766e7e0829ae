/** Steps and values that several sequences share. */
import type { Dice } from '../../../../test/support/dice.ts'
import type { Run } from '../run.ts'
import type { Request } from '../wire.ts'

export const TIMEOUT_MS = 30_000
export const UNKNOWN_ID = '11111111-2222-4333-8444-555555555555'
export const RESOURCE = { TOPIC: 2, BROKER: 4 } as const

export interface Topic {
  readonly name: string
  readonly topicId: string
  readonly partitions: number
}

export type NewTopic = NonNullable<Request<'CreateTopics'>['topics']>[number]
export type Configs = Readonly<Record<string, string | null>>

export function configsOf(configs: Configs): { name: string; value: string | null }[] {
  return Object.entries(configs).map(([name, value]) => ({ name, value }))
}

export function newTopic(name: string, numPartitions = 1, configs: Configs = {}): NewTopic {
  return { name, numPartitions, replicationFactor: 1, configs: configsOf(configs) }
}

export async function createTopic(
  run: Run,
  suffix = 'topic',
  partitions = 1,
  configs: Configs = {},
): Promise<Topic> {
  const name = run.name(suffix)
  const request = { topics: [newTopic(name, partitions, configs)], timeoutMs: TIMEOUT_MS }
  const answer = await run.ask('CreateTopics', request, { from: 7 })
  return { name, topicId: answer?.topics[0].topicId ?? UNKNOWN_ID, partitions }
}

/** Takes `count` steps. Each kind of step is as likely as its weight. */
export async function takeSteps(
  { dice }: Run,
  count: number,
  kinds: readonly (readonly [weight: number, step: () => Promise<unknown>])[],
): Promise<void> {
  const steps = kinds.flatMap(([weight, step]) => Array.from({ length: weight }, () => step))
  for (let i = 0; i < count; i++) await dice.pick(steps)()
}

/** One to `countMax` different items, in any order. */
export function several<T>(dice: Dice, items: readonly T[], countMax = 3): T[] {
  return [...new Set(Array.from({ length: dice.whole(1, countMax) }, () => dice.pick(items)))]
}
