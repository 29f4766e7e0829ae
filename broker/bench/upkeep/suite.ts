/**
 * The suite `upkeep`: producers' latency at a broker whose store has 20 million extents, through
 * its upkeep and without, in turns.
 *
 * Each turn starts a broker on the store as it was written. So a turn with upkeep has the first
 * pass of each rule, which has the most to do, and retention drops a round of extents each minute.
 */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { LARGE_STORE_FLAGS } from '../../../bench/cold/flags.ts'
import { OFFSETS, timeOf } from '../../../bench/cold/formula.ts'
import { LargeStore } from '../../../bench/cold/large-store.ts'
import { NEVER_MS } from '../../../bench/cold/scene.ts'
import { BILLION, shapeOf } from '../../../bench/cold/shapes.ts'
import { TOPIC } from '../../../bench/cold/write-store.ts'
import { BUILD_FLAG } from '../../../bench/harness/build.ts'
import { Child } from '../../../bench/harness/child.ts'
import { amount, integer } from '../../../bench/harness/flags.ts'
import { callAtRate } from '../../../bench/harness/in-flight.ts'
import type { Case, Round } from '../../../bench/harness/measure.ts'
import { percentile } from '../../../bench/harness/statistics.ts'
import { defineSuite } from '../../../bench/harness/suite.ts'
import { atMost, BASELINE } from '../../../bench/harness/targets.ts'
import { batchBytes } from '../../test/batches.ts'
import { WireClient, withClient } from '../../test/support/wire-client.ts'
import { check, produceBatch } from '../../test/support/wire-records.ts'
import { configure } from '../../test/topic-calls.ts'
import type { LargeBrokerSettings, UpkeepDone } from './run-large-broker.ts'

const PROGRAM = new URL('./run-large-broker.js', import.meta.url)
/** Each has a connection and a partition. */
const PRODUCERS = 64

export const suite = defineSuite({
  workloads: { upkeep: "Producers' latency without upkeep and with it" },
  rounds: 2,
  flags: {
    extents: amount('of the store', 20_000_000, 4000),
    partitions: amount('of its one topic', 10_000, 16),
    shards: amount('of the store', 8, 2),
    turns: integer('the same as --rounds', [1, 100], undefined),
    seconds: amount('of a turn', 60, 1),
    intervalMs: amount('upkeep.intervalMs', 6000, 100),
    rate: amount('messages a second', 100, 20),
    cacheShare: amount("of the default caches (default: the store's of a billion)", undefined, 1),
    build: BUILD_FLAG,
    ...LARGE_STORE_FLAGS,
  },
  notes: 'With the default interval, each rule of upkeep runs in each minute.',

  async run(run, flags) {
    const { extents, partitions, shards, build, cacheShare = extents / BILLION } = flags
    const shape = shapeOf(extents, partitions, { shards, isOfBroker: true })
    const large = await LargeStore.below(flags.stores, shape, build)
    if (flags.writeOnly) return console.log(large.folder)
    const folder = join(run.directory, 'turn')
    const settings = { store: large.folder, folder, checkout: build.checkout, cacheShare }
    const caseOf = (variant: string, intervalMs: number): Case => ({
      ...{ workload: 'upkeep', variant, unit: 'messages', roundCount: flags.turns },
      run: () => turn(large, { ...settings, intervalMs }, flags),
      finish: () => rm(folder, { recursive: true, force: true }),
    })
    const targets = [{ ...atMost('ms p99', 2), beside: BASELINE }]
    await run.measure(
      { ...caseOf('without upkeep', NEVER_MS), isBaseline: true },
      { ...caseOf('with upkeep', flags.intervalMs), targets },
    )
  },
})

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

async function turn(
  large: LargeStore,
  settings: LargeBrokerSettings,
  { seconds, rate }: { seconds: number; rate: number },
): Promise<Round> {
  await using child = new Child(PROGRAM, settings)
  const address = await child.answer<string>()
  // Before the first pass of retention begins: the oldest round has just become too old.
  const retentionMs = `${Date.now() - timeOf(0) - 1000}`
  check(await withClient(address, client => configure(client, TOPIC, 'retention.ms', retentionMs)))
  using producers = await Producers.connect(address, large)
  const calls = await callAtRate(Math.ceil(seconds * rate), rate, i => producers.send(i))
  const [p99, most] = [0.99, 1].map(share => percentile(calls.latenciesMs, share))
  const done = await child.ask<UpkeepDone>('report')
  return { ...calls, details: { 'ms p99': p99, 'ms at most': most, ...done } }
}
