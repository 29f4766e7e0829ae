/**
 * `npm run dev -- bench:upkeep`: producers' latency at a broker whose store has 20 million extents,
 * through its upkeep and without, in turns (docs/run/benchmarks.md).
 *
 * Each turn starts a broker on the store as it was written. So a turn with upkeep has the first
 * pass of each rule, which has the most to do, and retention drops a round of extents each minute.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { Build } from '../../bench/cold/build.ts'
import { OFFSETS, timeOf } from '../../bench/cold/formula.ts'
import { LargeStore } from '../../bench/cold/large-store.ts'
import {
  adopt,
  COMMON_FLAGS,
  COMMON_USAGE,
  inFolder,
  kill,
  numberOf,
  shown,
} from '../../bench/cold/program.ts'
import { NEVER_MS } from '../../bench/cold/scene.ts'
import { BILLION, shapeOf } from '../../bench/cold/shapes.ts'
import { TOPIC } from '../../bench/cold/write-store.ts'
import { callAtRate } from '../../bench/in-flight.ts'
import { Latencies } from '../../bench/latencies.ts'
import { batchBytes } from '../test/batches.ts'
import { WireClient, withClient } from '../test/support/wire-client.ts'
import { check, produceBatch } from '../test/support/wire-records.ts'
import { configure } from '../test/topic-calls.ts'
import { answerOf } from './broker-process.ts'
import type { LargeBrokerSettings, UpkeepDone } from './run-large-broker.ts'

const PROGRAM = fileURLToPath(new URL('./run-large-broker.js', import.meta.url))
/** Each has a connection and a partition. */
const PRODUCERS = 64
const RATIO_MAX = 2

const USAGE = `bench:upkeep [options]
  --extents N        default: 20000000
  --partitions N     default: 10000
  --shards N         default: 8
  --turns N          of each kind; default: 2
  --seconds N        of a turn; default: 60
  --interval-ms N    upkeep.intervalMs; default: 6000, so that each rule runs in each minute
  --rate N           messages a second; default: 100
  --cache-share X    of the default caches; default: the store's share of a billion extents
  --build PATH       a checkout after \`npm run build\`; default: this one
${COMMON_USAGE}`

export interface Turn extends UpkeepDone {
  readonly hasUpkeep: boolean
  readonly messages: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

const { values: flags } = parseArgs({
  options: {
    ...COMMON_FLAGS,
    extents: { type: 'string' },
    partitions: { type: 'string' },
    shards: { type: 'string' },
    turns: { type: 'string' },
    seconds: { type: 'string' },
    'interval-ms': { type: 'string' },
    rate: { type: 'string' },
    'cache-share': { type: 'string' },
    build: { type: 'string' },
  },
})
const extents = numberOf('extents', flags.extents, flags.small ? 4000 : 20_000_000)
const partitions = numberOf('partitions', flags.partitions, flags.small ? 16 : 10_000)
const shards = numberOf('shards', flags.shards, flags.small ? 2 : 8)
const turns = numberOf('turns', flags.turns, flags.small ? 1 : 2)
const seconds = numberOf('seconds', flags.seconds, flags.small ? 1 : 60)
const intervalMs = numberOf('interval-ms', flags['interval-ms'], flags.small ? 100 : 6000)
const rate = numberOf('rate', flags.rate, flags.small ? 20 : 100)
const cacheShare = numberOf(
  'cache-share',
  flags['cache-share'],
  flags.small ? 1 : extents / BILLION,
)
const build = new Build(flags.build)

/** Producers of the large topic, which check the offset of each message. */
class Producers implements Disposable {
  readonly #all: { client: WireClient; partition: number; nextOffset: number }[] = []

  /** Each sends a first message, which is not timed: it opens the partition. */
  static async connect(address: string, { formula, rounds }: LargeStore): Promise<Producers> {
    const producers = new Producers()
    const count = Math.min(PRODUCERS, formula.partitions)
    for (let i = 0; i < count; i++) {
      const partition = Math.floor((i * formula.partitions) / count)
      const client = await WireClient.connect(address)
      producers.#all.push({ client, partition, nextOffset: rounds * OFFSETS })
    }
    await Promise.all(producers.#all.map((_, i) => producers.send(i)))
    return producers
  }

  async send(i: number): Promise<void> {
    const producer = this.#all[i % this.#all.length]
    const offset = producer.nextOffset++
    const batch = batchBytes({ timestamps: [Date.now()], value: Buffer.alloc(1000) })
    const answer = await produceBatch(producer.client, TOPIC, producer.partition, batch)
    check(answer.errorCode)
    assert.equal(answer.baseOffset, offset)
  }

  [Symbol.dispose](): void {
    for (const { client } of this.#all) client.close()
  }
}

if (flags.help) console.log(USAGE)
else await inFolder(flags.stores, compare)

async function compare(folder: string): Promise<void> {
  const shape = shapeOf(extents, partitions, { shards, isOfBroker: true })
  const large = await LargeStore.below(flags.stores, shape, build)
  if (flags['write-only']) return console.log(large.folder)
  const all: Turn[] = []
  for (let i = 0; i < turns; i++) {
    // The order is swapped each time: a machine whose speed drifts then favours neither.
    for (const hasUpkeep of i % 2 === 0 ? [false, true] : [true, false]) {
      const figures = await turn(large, folder, hasUpkeep)
      all.push({ hasUpkeep, ...figures })
      const texts = Object.entries(figures).map(([name, value]) => `${name} ${shown(value)}`)
      console.log(`${hasUpkeep ? 'with' : 'without'} upkeep: ${texts.join(', ')}`)
    }
  }
  const sumOf = (hasUpkeep: boolean): number =>
    all.reduce((sum, one) => sum + (one.hasUpkeep === hasUpkeep ? one.p99Ms : 0), 0)
  const ratio = sumOf(true) / sumOf(false)
  const verdict = ratio <= RATIO_MAX ? 'within' : 'MISSES'
  console.log(`p99 with upkeep against without: ${shown(ratio)}, ${verdict} ${RATIO_MAX}`)
  if (flags.json !== undefined) await writeFile(flags.json, JSON.stringify({ turns: all, ratio }))
}

async function turn(
  large: LargeStore,
  parent: string,
  hasUpkeep: boolean,
): Promise<Omit<Turn, 'hasUpkeep'>> {
  const settings: LargeBrokerSettings = {
    store: large.folder,
    folder: await mkdtemp(join(parent, 'turn-')),
    checkout: build.checkout,
    cacheShare,
    intervalMs: hasUpkeep ? intervalMs : NEVER_MS,
  }
  const child = adopt(fork(PROGRAM, [JSON.stringify(settings)]))
  try {
    const address = (await answerOf(child)) as string
    // Before the first pass of retention begins: the oldest round has just become too old.
    const retentionMs = `${Date.now() - timeOf(0) - 1000}`
    check(
      await withClient(address, client => configure(client, TOPIC, 'retention.ms', retentionMs)),
    )
    using producers = await Producers.connect(address, large)
    const latencies = new Latencies()
    const messages = Math.ceil(seconds * rate)
    await callAtRate(messages, rate, messages, latencies, i => producers.send(i))
    const [p50Ms, p99Ms, maxMs] = latencies.percentilesUs([0.5, 0.99, 1]).map(us => us / 1000)
    child.send('report')
    return { messages, p50Ms, p99Ms, maxMs, ...((await answerOf(child)) as UpkeepDone) }
  } finally {
    await kill(child)
    await rm(settings.folder, { recursive: true })
  }
}
