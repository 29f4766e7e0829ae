/** Shared helpers for the tests of compaction. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Extent, Partition } from 'waymark'
import type { Dice } from '../../../test/support/dice.ts'
import type { Broker, BrokerCluster, NewRecord, StoredRecord } from '../../src/index.ts'
import { Upkeep } from '../../src/upkeep/upkeep.ts'
import type { NewBatch } from '../batches.ts'
import type { Topic } from '../model/calls.ts'
import { withClient } from '../support/wire-client.ts'
import { describeTopics } from '../topic-calls.ts'

export const COMPACT = { 'cleanup.policy': 'compact' } as const
/** Upkeep runs only when the test says so. */
export const ON_DEMAND = { upkeep: { intervalMs: 3_600_000, levelling: false } } as const
/** The least memory, with which a step of compaction reads 1 MiB, and a map has 65 000 keys. */
export const LEAST_MEMORY = { memoryBytesMax: 64 * 1024 ** 2 } as const

/** A topic that is only compacted, for the option `topics`. */
export function compacted(configs: Record<string, string | number> = {}) {
  return { topic: { configs: { ...COMPACT, ...configs } } }
}

/** `a=1 b` stands for a value of the key a and a tombstone of b. */
function recordsOf(text: string, timestamp?: number): NewRecord[] {
  return text.split(' ').map(word => {
    const [key, value = null] = word.split('=')
    return { key, value, ...(timestamp !== undefined && { timestamp }) }
  })
}

/** Appends one batch to `topic`. */
export async function write(broker: Broker | BrokerCluster, text: string, timestamp?: number) {
  await broker.produce('topic', recordsOf(text, timestamp))
}

/** Appends an extent that compaction joins with no other while its record stays. */
export async function writeLarge(broker: Broker, key: string, timestamp = Date.now()) {
  await broker.produce('topic', [{ key, value: 'large'.padEnd(70_000), timestamp }])
}

/** The records of `topic`, written as for recordsOf() and each after its offset: `0:a=1 5:b`. */
export async function textOf(broker: Broker | BrokerCluster, from = 0): Promise<string> {
  const records = await broker.records('topic', { encoding: 'utf8', from, timeoutMs: 60_000 })
  return records.map(wordOf).join(' ')
}

export function wordOf(record: Pick<StoredRecord<string>, 'offset' | 'key' | 'value'>): string {
  const { offset, key, value } = record
  return value === null ? `${offset}:${key}` : `${offset}:${key}=${value.trimEnd()}`
}

/** The one topic of a broker. */
export async function topicOf({ address }: Broker): Promise<Topic> {
  const topics = await withClient(address, describeTopics)
  assert.equal(topics.length, 1)
  return topics[0]
}

export async function partitionOf(broker: Broker): Promise<Partition> {
  return broker.store.partition((await topicOf(broker)).topicId, 0)
}

export async function extentsOf(broker: Broker): Promise<Extent[]> {
  return (await (await partitionOf(broker)).listExtents({})).extents
}

/** Call it before the broker has records. Its run() is the look that a timer would begin. */
export async function upkeepOf(t: TestContext, broker: Broker): Promise<Upkeep> {
  const catchUp = t.mock.method(Upkeep.prototype, 'catchUp')
  await broker.advanceTime(0)
  const upkeep = catchUp.mock.calls[0].this as Upkeep
  catchUp.mock.restore()
  return upkeep
}

/** Up to 12 records of 40 keys. A fifth are tombstones, and no value comes twice. */
export function randomRecords(dice: Dice, timestamp: number): Required<RandomRecords> {
  const keys = Array.from({ length: dice.whole(1, 12) }, () => `key ${dice.below(40)}`)
  return {
    keys,
    values: keys.map(() => (dice.chance(20) ? null : `value ${dice.below(2 ** 30)}`)),
    timestamps: keys.map(() => timestamp - dice.below(3)),
  }
}

type RandomRecords = Pick<NewBatch, 'keys' | 'values' | 'timestamps'>

/** The last record of each key that is not deleted, as a consumer of these records has it. */
export function tableOf<T extends { key: string | null; value: string | null }>(
  entries: readonly T[],
): Map<string | null, T> {
  const table = new Map<string | null, T>()
  for (const entry of entries) {
    if (entry.value === null) table.delete(entry.key)
    else table.set(entry.key, entry)
  }
  return table
}

const STEPS = ['put', 'compactObjects', 'commitCompaction'] as const
export const INTERRUPTIONS = STEPS.flatMap(step =>
  [false, true].map(isAfter => ({ step, isAfter })),
)

/** Runs `around` instead of each write of compaction, until the result is called. */
export function intercept(
  t: TestContext,
  { store }: Broker,
  around: (step: string, call: () => Promise<unknown>) => Promise<unknown>,
): () => void {
  for (const step of STEPS) {
    const owner = (step === 'put' ? store.objects : store) as unknown as Calls
    const original = owner[step].bind(owner)
    t.mock.method(owner, step, (...call: unknown[]) => around(step, () => original(...call)))
  }
  return () => t.mock.reset()
}

type Calls = Record<string, (...call: unknown[]) => Promise<unknown>>
