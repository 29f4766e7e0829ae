/**
 * The workloads `merge` and `compact`: each partition gets a record of 500 bytes about every third
 * minute, at random. They run in fast motion, in which `upkeep.intervalMs` shortens a minute, and
 * count the requests of background maintenance. Their cost is that of 30 days at S3's prices.
 * Producers' uploads are left out, since they depend on `uploadIntervalMs` alone.
 */
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Answers } from '../../../bench/harness/answers.ts'
import type { Case, Round } from '../../../bench/harness/measure.ts'
import { Random } from '../../../bench/harness/random.ts'
import { sum } from '../../../bench/harness/statistics.ts'
import type { Run } from '../../../bench/harness/suite.ts'
import { atMost } from '../../../bench/harness/targets.ts'
import type { GetOptions, PutAnswer, PutOptions } from '../../../src/shared/bucket/object-store.ts'
import { batchBytes } from '../../test/batches.ts'
import { entryOf } from '../../test/history/collections.ts'
import { WireClient } from '../../test/support/wire-client.ts'
import { Broker, MemoryObjectStore } from '../brokers/measured-broker.ts'
import { namesOf, type Shape } from '../clients/wide-topics.ts'

const MERGE_GETS = 'GETs to merge a batch'
const READ_BYTES = 'bytes read for one produced'
const COMPACT_GETS = 'GETs to compact a partition'
const COMPACT_PUTS = 'PUTs to compact a partition'
const DOLLARS = 'dollars a month'
const PRICES = { get: 0.4e-6, put: 5e-6 }
const MONTH_MINUTES = 30 * 24 * 60
/** A log is compacted when the newest record of its first dirty extent is an hour old. */
const MINUTES = { merge: 60, compact: 130 }
const MINUTES_A_RECORD = 3
const UPLOADS_A_MINUTE = 2
const KEYS = 3

/** Counts by the rule whose job runs. Jobs run one at a time, and their log lines name the rule. */
class CountingStore extends MemoryObjectStore {
  rule: string | undefined
  readonly #counts = new Map<string, { get: number; put: number; readBytes: number }>()

  of(rule: string): { get: number; put: number; readBytes: number } {
    return entryOf(this.#counts, rule, () => ({ get: 0, put: 0, readBytes: 0 }))
  }

  override async get(key: string, options?: GetOptions): Promise<Uint8Array | null> {
    const counts = this.of(key.startsWith('object/') ? (this.rule ?? '') : '')
    const bytes = await super.get(key, options)
    counts.get++
    counts.readBytes += bytes?.length ?? 0
    return bytes
  }

  override put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    // Producers upload during a job too, but only maintenance writes this mark.
    const isRewritten = key.startsWith('object/') && Buffer.from(body).includes('WMU\x01')
    this.of(isRewritten ? (this.rule ?? 'gather') : '').put++
    return super.put(key, body, options)
  }
}

export function trickle(run: Run, workload: 'merge' | 'compact', shape: Shape): Case {
  const targets = {
    merge: [atMost(MERGE_GETS, 0.02), atMost(READ_BYTES, 8)],
    compact: [atMost(COMPACT_GETS, 2), atMost(COMPACT_PUTS, 0.1)],
  }
  return {
    workload,
    variant: `${shape.topics * shape.partitions} partitions`,
    targets: targets[workload],
    run: answers => round(run, workload, shape, answers),
  }
}

async function round(
  { directory, isSmall }: Run,
  workload: 'merge' | 'compact',
  shape: Shape,
  answers: Answers,
): Promise<Round> {
  const count = shape.topics * shape.partitions
  // The broker must keep up with its passes, or the figures would be those of longer periods.
  const minuteMs = isSmall ? 20 : Math.max(250, count / 10)
  const objectStore = new CountingStore()
  // Only jobs of one rule overlap.
  let jobCount = 0
  const debug = (details: { rule?: string }, message = ''): void => {
    if (message.endsWith('begins a job') && ++jobCount === 1) objectStore.rule = details.rule
    if (message.endsWith('has ended a job') && --jobCount === 0) objectStore.rule = undefined
  }
  const configs = { 'cleanup.policy': workload === 'compact' ? 'compact' : 'delete' }
  const topic = { partitions: shape.partitions, configs }
  const names = namesOf(shape)
  await using broker = await Broker.start({
    metastore: {
      dataDir: await mkdtemp(join(directory, 'trickle-')),
      objectStore,
      durability: 'os',
    },
    topics: Object.fromEntries(names.map(name => [name, topic])),
    uploadIntervalMs: 0,
    upkeep: { intervalMs: minuteMs },
    logger: { debug, info() {}, warn() {}, error() {} },
  })
  let compactions = 0
  const { store } = broker
  const commit = store.compactObjects.bind(store)
  store.compactObjects = (request, options) => {
    compactions += request.updates.length
    return commit(request, options)
  }

  using client = await WireClient.connect(broker.address)
  const random = new Random(1)
  const produced = { batches: 0, bytes: 0 }
  const startedAt = performance.now()
  for (let step = 1; step <= MINUTES[workload] * UPLOADS_A_MINUTE; step++) {
    const batches = Array.from({ length: KEYS }, (_, key) =>
      batchBytes({ keys: [`key ${key}`], values: ['x'.repeat(500)], timestamps: [Date.now()] }),
    )
    const topicData = names.map(name => ({
      name,
      partitionData: [...new Array(shape.partitions).keys()]
        .filter(() => random.below(MINUTES_A_RECORD * UPLOADS_A_MINUTE) === 0)
        .map(index => ({ index, records: [batches[random.below(KEYS)]] })),
    }))
    const request = { transactionalId: null, acks: -1, timeoutMs: 60_000, topicData }
    for (const { partitionResponses } of (await client.call('Produce', 9, request)).responses) {
      for (const { errorCode } of partitionResponses) answers.expect(errorCode, 0)
      produced.batches += partitionResponses.length
      produced.bytes += partitionResponses.length * batches[0].length
    }
    await sleep(Math.max(0, startedAt + (step * minuteMs) / UPLOADS_A_MINUTE - performance.now()))
  }
  const elapsedMs = performance.now() - startedAt
  if (workload === 'compact' && compactions === 0) throw new Error('no partition was compacted')

  const [gather, merge, repack, compact] = ['gather', 'merge', 'repack', 'compact'].map(rule =>
    objectStore.of(rule),
  )
  const rules = [gather, merge, repack, compact]
  const dollars = sum(rules.map(({ get, put }) => get * PRICES.get + put * PRICES.put))
  const own =
    workload === 'merge'
      ? {
          [MERGE_GETS]: merge.get / produced.batches,
          [READ_BYTES]: sum(rules.map(({ readBytes }) => readBytes)) / produced.bytes,
        }
      : {
          [COMPACT_GETS]: compact.get / compactions,
          [COMPACT_PUTS]: compact.put / compactions,
          compactions,
        }
  const details = {
    ...own,
    [DOLLARS]: (dollars * MONTH_MINUTES) / MINUTES[workload],
    'times the planned time': elapsedMs / minuteMs / MINUTES[workload],
  }
  return { operations: produced.batches, elapsedMs, details }
}
