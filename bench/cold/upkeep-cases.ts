/** The cases of work in the background: what it costs, and how it delays commits. */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import type { Broker } from 'waymark/broker'
import { callAtRate } from '../harness/in-flight.ts'
import { percentile } from '../harness/statistics.ts'
import { Formula, OFFSETS, timeOf } from './formula.ts'
import { MB } from './limits.ts'
import { LOOKUPS_AT_ONCE } from './read-cases.ts'
import {
  commit,
  type Figures,
  type Lookup,
  type Node,
  PATIENT,
  randomLookups,
  type Scene,
} from './scene.ts'
import { RETENTION_MS, TOPIC } from './write-store.ts'

/** Rounds that are appended and dropped between two collections, or two passes of upkeep. */
const CHANGED_ROUNDS = 4
/** Retention cuts so long after a round's time: past all its extents, and well before the next. */
const MARGIN_MS = 1000
const WARM_PARTITIONS = 64
const COMMITS_PER_SECOND = 50
const SHIPMENTS_PER_SECOND = 4
const LOOKUPS_PER_SECOND = 200

/** The second collection of a tenure, after changes that are the same at any size. */
export async function collection(scene: Scene): Promise<Figures> {
  const { formula, rounds } = scene.large
  const root = await scene.newBucket()
  await using node = await scene.restore(root)
  const { store } = node
  await scene.large.removeSource(root)
  const first = await workOf(scene, node, () => store.collectGarbage(PATIENT))
  for (const { partitions } of formula.groups) {
    for (let i = 0; i < CHANGED_ROUNDS; i++) await commit(store, formula, partitions, rounds + i)
    for (const one of partitions) {
      await store.setStartOffset(formula.tp(one), CHANGED_ROUNDS * OFFSETS, PATIENT)
    }
  }
  await store.flush()
  const second = await workOf(scene, node, async () => {
    const { objects } = await store.collectGarbage(PATIENT)
    assert.equal(objects, CHANGED_ROUNDS * formula.groups.length)
  })
  return { ...second, firstRequests: first.requests, firstBlocks: first.blocks }
}

/** The second pass of all rules of a broker's upkeep, after changes that are the same at any size. */
export async function upkeep(scene: Scene): Promise<Figures> {
  const { formula } = scene
  await using node = await scene.restore()
  await using broker = await scene.startBroker(node)
  const passes = new Passes(broker)
  const first = await workOf(scene, node, () => passes.drop(1))
  const value = Buffer.alloc(100)
  const records = Array.from({ length: formula.partitions }, (_, partition) => ({
    partition,
    value,
  }))
  for (let i = 0; i < CHANGED_ROUNDS; i++) await broker.produce(TOPIC, records)
  const second = await workOf(scene, node, () => passes.drop(CHANGED_ROUNDS))
  for (const { partition } of records) {
    const { startOffset } = await node.store.getOffsets(formula.tp(partition), PATIENT)
    assert.equal(startOffset, passes.firstRound * OFFSETS)
  }
  return { ...second, firstRequests: first.requests, firstBlocks: first.blocks }
}

/**
 * Warm commits and shipTail(): alone; beside a broker's upkeep and cold lookups at a steady rate;
 * and beside that upkeep and bursts of lookups without a pause, which fill two cores.
 */
export async function beside(scene: Scene): Promise<Figures> {
  const { large, isSmall } = scene
  const node = await scene.restore()
  const passes = new Passes(await scene.startBroker(node))
  const seconds = isSmall ? 0.4 : 20
  const warm = new WarmLoad(node, seconds)
  // Retention stays in the first half of the rounds, and lookups in the second.
  const half = Math.floor(large.rounds / 2)
  await warm.begin()
  // These start the I/O threads, and let V8 compile the way of a cold read.
  const first = randomLookups(large, isSmall ? 10 : LOOKUPS_AT_ONCE, 0x7fff, half)
  await Promise.all(first.map(one => scene.find(node.store, one)))
  await scene.settle(node)
  node.bucket.isSlow = true
  const alone = await warm.run()
  const done = { lookups: 0, upkeepPasses: 0 }
  const find = async (lookup: Lookup): Promise<void> => {
    await scene.find(node.store, lookup)
    done.lookups++
  }
  const keepUp = async (): Promise<never> => {
    for (; ; done.upkeepPasses++) await passes.drop(passes.firstRound < half / 2 ? 1 : 0)
  }
  const burst = async (): Promise<never> => {
    for (let seed = 2; ; seed++) {
      await Promise.all(randomLookups(large, isSmall ? 50 : LOOKUPS_AT_ONCE, seed, half).map(find))
      // Lookups that the caches answer never let the event loop turn.
      await new Promise(setImmediate)
    }
  }
  // Upkeep and bursts end with the process: a pass may take longer than anybody would wait.
  const upkeep = keepUp()
  const lookups = randomLookups(large, LOOKUPS_PER_SECOND * seconds, 1, half)
  const steady = callAtRate(lookups.length, LOOKUPS_PER_SECOND, i => find(lookups[i]))
  const [loaded] = await Promise.race([Promise.all([warm.run(), steady]), upkeep])
  const full = await Promise.race([warm.run(), burst(), upkeep])
  return {
    commitAloneMs: alone.commitMs,
    commitBesideMs: loaded.commitMs,
    commitBurstsMs: full.commitMs,
    tailAloneMs: alone.tailMs,
    tailBesideMs: loaded.tailMs,
    tailBurstsMs: full.tailMs,
    commitRatio: loaded.commitMs / alone.commitMs,
    tailRatio: loaded.tailMs / alone.tailMs,
    ...done,
  }
}

/** Blocks stand for rows: a store tells only the blocks that its reads have entered. */
async function workOf(scene: Scene, node: Node, work: () => Promise<unknown>): Promise<Figures> {
  const blocks = async (): Promise<number> => {
    const { blockHits, blockMisses } = (await node.store.status()).storage
    return blockHits + blockMisses
  }
  await scene.settle(node)
  const before = await blocks()
  const { requests, gets, bytes } = await node.bucket.costOf(work)
  return { requests, blocks: (await blocks()) - before, gets, MB: bytes / MB }
}

/** Runs a broker's upkeep, with its clock where retention drops the oldest rounds. */
class Passes {
  /** The oldest round that the last pass has kept. */
  firstRound = 0
  readonly #broker: Broker
  #aheadMs = 0

  constructor(broker: Broker) {
    this.#broker = broker
  }

  /** One pass of each rule. It drops more rounds if the pass before has taken over a minute. */
  async drop(rounds: number): Promise<void> {
    const cutoff = Date.now() + this.#aheadMs - RETENTION_MS
    this.firstRound += rounds
    while (timeOf(this.firstRound - 1) + MARGIN_MS < cutoff && rounds > 0) this.firstRound++
    const ms = Math.max(0, timeOf(this.firstRound - 1) + MARGIN_MS - cutoff)
    this.#aheadMs += ms
    await this.#broker.advanceTime(ms)
  }
}

/** Commits to a topic of their own, and shipments, at rates that do not wait for answers. */
class WarmLoad {
  readonly #node: Node
  readonly #seconds: number
  readonly #formula = new Formula(randomUUID(), WARM_PARTITIONS, 1, 1)
  /** By partition: a commit waits for the one before. */
  readonly #last: Promise<void>[] = []
  #commits = 0

  constructor(node: Node, seconds: number) {
    this.#node = node
    this.#seconds = seconds
  }

  /** A partition's first commit is not warm. */
  async begin(): Promise<void> {
    for (let i = 0; i < WARM_PARTITIONS; i++) await this.#commit()
  }

  /** @returns the p99 of both */
  async run(): Promise<{ commitMs: number; tailMs: number }> {
    const p99 = async (rate: number, call: () => Promise<void>): Promise<number> => {
      const { latenciesMs } = await callAtRate(Math.ceil(rate * this.#seconds), rate, call)
      return percentile(latenciesMs, 0.99)
    }
    const [commitMs, tailMs] = await Promise.all([
      p99(COMMITS_PER_SECOND, () => this.#commit()),
      p99(SHIPMENTS_PER_SECOND, () => this.#node.store.shipTail(PATIENT)),
    ])
    return { commitMs, tailMs }
  }

  #commit(): Promise<void> {
    const partition = this.#commits % WARM_PARTITIONS
    const round = Math.floor(this.#commits++ / WARM_PARTITIONS)
    const next = (): Promise<void> => commit(this.#node.store, this.#formula, [partition], round)
    this.#last[partition] = this.#last[partition]?.then(next) ?? next()
    return this.#last[partition]
  }
}
