/**
 * Goal: on each kind of node and thread, planFetch() gives the plans that plain reads give,
 * whatever that thread has remembered of the logs.
 * Method: random appends, truncations, replacements, flushes, compactions and rebuilds, and a topic
 * that is removed and used again. Some readers fetch after each step, and one during it. The
 * expected extents come from listExtents() and the ends from the test's own count, so neither
 * relies on remembered ends. Seeds: WAYMARK_APPEND_SEEDS.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import {
  type ExtentLocation,
  type FetchRequest,
  type Metastore,
  type MetastoreOptions,
  ReadReplica,
} from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { Dice } from '../../support/dice.ts'
import { EMPTY_LOG, type Log } from '../../support/model/log-history.ts'
import { seedCount, seeds } from '../../support/seeds.ts'
import { shiftWorkerClocks } from '../../support/worker-clocks.ts'
import { openCallers, type Setup } from '../callers.ts'
import { Actor } from '../threads/actor.ts'
import { requestOf } from './calls.ts'

const STEPS = 85
const TOPICS = ['1', '2'].map(digit => `${digit.repeat(8)}-0000-4000-8000-000000000000`)
const PARTITIONS = TOPICS.flatMap(topicId => [0, 1, 2].map(partition => ({ topicId, partition })))
const PATIENT = { timeoutMs: 60_000 }
const workerClock = shiftWorkerClocks()

type Request = Required<FetchRequest> & { log: number }
type Reader = Pick<Metastore, 'planFetch'> & Partial<Pick<Metastore, 'getOffsets'>>

/** Spends the budgets as the manual says. */
function plansOf(logs: readonly Log[], requests: Request[], maxBytes: number): (Log | 'error')[] {
  let total = 0
  return requests.map(request => {
    const log = logs[request.log]
    if (request.offset < log.startOffset || request.offset > log.nextOffset) return 'error'
    const end = Math.min(total + request.maxBytes, maxBytes)
    const extents = log.extents.filter(({ lastOffset, sizeBytes }) => {
      if (lastOffset < request.offset || (total > 0 && total >= end)) return false
      total += sizeBytes
      return true
    })
    return { ...log, extents }
  })
}

class History {
  logs: readonly Log[] = PARTITIONS.map(() => EMPTY_LOG)
  readonly #store: Metastore
  readonly #dice: Dice

  constructor(store: Metastore, dice: Dice) {
    this.#store = store
    this.#dice = dice
  }

  /** One atomic write. */
  async write(): Promise<void> {
    const at = this.#dice.below(PARTITIONS.length)
    const roll = this.logs[at].extents.length < 2 ? 100 : this.#dice.below(100)
    const ends = await (roll < 20
      ? this.#truncate(at)
      : roll < 45
        ? this.#replace(at)
        : this.#append(at))
    const listed = await this.#store.listExtents(PARTITIONS[at], {
      includeObject: true,
      limit: 100_000,
    })
    const extents = listed.extents.map(({ object, ...extent }) => ({
      ...extent,
      footerPosition: object?.footerPosition,
      objectSizeBytes: object?.sizeBytes,
    })) as ExtentLocation[]
    this.logs = this.logs.with(at, { ...this.logs[at], ...ends, extents })
  }

  async #append(at: number): Promise<Partial<Log>> {
    const dice = this.#dice
    const topicPartition = PARTITIONS[at]
    let { nextOffset } = this.logs[at]
    const batches = Array.from({ length: dice.pick([1, 1, 3, 40, 400]) }, (_, i) => {
      const recordCount = dice.whole(1, 4)
      nextOffset += recordCount
      return { topicPartition, recordCount, position: 10 * i, sizeBytes: dice.whole(1, 9) }
    })
    await this.#store.append(requestOf(await this.#newId(at), batches), PATIENT)
    return { nextOffset }
  }

  /** The store's stock of ids would expire when the clock moves. */
  async #newId(at: number): Promise<string> {
    return (await this.#store.preregisterObjects(PARTITIONS[at], 1, PATIENT))[0]
  }

  async #truncate(at: number): Promise<Partial<Log>> {
    const log = this.logs[at]
    const startOffset = Math.min(log.nextOffset, log.startOffset + this.#dice.whole(1, 100))
    await this.#store.setStartOffset(PARTITIONS[at], startOffset, PATIENT)
    return { startOffset }
  }

  async #replace(at: number): Promise<Partial<Log>> {
    const topicPartition = PARTITIONS[at]
    const { extents } = this.logs[at]
    const first = this.#dice.whole(1, extents.length - 1)
    const { lastOffset } =
      extents[Math.min(first + this.#dice.pick([0, 2, 30]), extents.length - 1)]
    const { baseOffset } = extents[first]
    const extent = {
      topicPartition,
      baseOffset,
      lastOffset,
      maxTimestamp: 1,
      position: 0,
      sizeBytes: 7,
    }
    const object = {
      objectId: await this.#newId(at),
      footerPosition: 7,
      sizeBytes: 7,
      extents: [extent],
    }
    await this.#store.replaceObjects(
      { objects: [object], expectedEpochs: [{ topicPartition, epoch: 0 }] },
      PATIENT,
    )
    return {}
  }

  /** A day later, the topic's id may be used again. */
  async removeTopic(): Promise<void> {
    await this.#store.removeTopics([TOPICS[1]], PATIENT)
    workerClock.advance(25)
    this.logs = this.logs.map((log, at) => (PARTITIONS[at].topicId === TOPICS[1] ? EMPTY_LOG : log))
  }

  /** @param writing a write in flight, of which the fetch sees all or nothing */
  async check(name: string, reader: Reader, writing?: Promise<void>): Promise<void> {
    const dice = this.#dice
    const before = this.logs
    const isAtTail = dice.chance(40)
    const requests = Array.from({ length: dice.whole(1, 8) }, (): Request => {
      const log = dice.below(PARTITIONS.length)
      const { startOffset, nextOffset } = before[log]
      const offset = isAtTail
        ? Math.max(0, nextOffset - dice.pick([0, 0, 1, 5]))
        : dice.pick([startOffset, nextOffset, dice.below(nextOffset + 3)])
      return {
        log,
        topicPartition: PARTITIONS[log],
        offset,
        maxBytes: dice.pick([0, 30, 1e6, 1e6]),
      }
    })
    const maxBytes = dice.pick([0, 100, 3000, 1e6])
    const options = { maxBytes, awaitWrites: !isAtTail && dice.chance(70), ...PATIENT }
    const [found] = await Promise.all([reader.planFetch(requests, options), writing])
    const plans = found.map(plan => ('extents' in plan ? plan : 'error'))
    if (!writing || !isDeepStrictEqual(plans, plansOf(before, requests, maxBytes))) {
      assert.deepEqual(plans, plansOf(this.logs, requests, maxBytes), name)
    }
    if (reader.getOffsets === undefined) return
    const at = dice.below(PARTITIONS.length)
    const { startOffset, nextOffset } = this.logs[at]
    const ends = await reader.getOffsets(PARTITIONS[at], PATIENT).catch(error => error.code)
    assert.deepEqual(ends, nextOffset > 0 ? { startOffset, nextOffset } : 'MISSING_PARTITION', name)
  }
}

async function runHistory(seed: number, setup: Setup, options: Partial<MetastoreOptions>) {
  const dice = new Dice(seed)
  const objectStore = `memory:${randomUUID()}`
  await using callers = await openCallers(setup, { ...options, objectStore, durability: 'os' })
  const [{ owner, dataDir }] = callers.all
  await using actor = await Actor.attach(owner)
  const { clusterId } = owner
  await using replica = await ReadReplica.open({
    dataDir: join(dataDir, 'replica'),
    objectStore,
    clusterId,
    workers: 1,
  })
  const readers = callers.all.map(({ name, store }): [string, Reader] => [name, store])
  const onThread: Reader = {
    planFetch: (...call) => actor.run(({ store }, call) => store.planFetch(...call), call),
  }
  readers.push(['a worker thread', onThread])
  const followers = callers.all.filter(({ name }) => name.endsWith('follower'))
  const history = new History(owner, dice)
  for (let step = 1; step <= STEPS; step++) {
    if (step % 35 === 0) await history.removeTopic()
    else await history.check(...dice.pick(readers), history.write())
    if (dice.chance(10)) await owner.flush(PATIENT)
    // The second removal leaves no trace in the tables.
    if (step === 70 || dice.chance(2)) await owner.compact(PATIENT)
    if (step % 15 === 0 && followers.length > 0) {
      engineOf(dice.pick(followers).owner).shards[0].owner.onLostRows()
    }
    // Without a replica, the fetches of a reader share their reads.
    const crowd = readers.flatMap(one =>
      one[0].endsWith('replica') ? new Array<typeof one>(8).fill(one) : [one],
    )
    await Promise.all(crowd.map(reader => dice.chance(40) && history.check(...reader)))
    if (dice.chance(70)) continue
    await owner.shipTail(PATIENT)
    await replica.refresh()
    await history.check('a read replica', replica)
  }
}

const SCENES: [name: string, Setup, Partial<MetastoreOptions>][] = [
  ['eight shards', 'one node', { shards: 8 }],
  ['no caches in memory', 'one node', { shards: 3, blockCacheBytesMax: 0, tableMemoryBytesMax: 0 }],
  ['reads on the worker', 'one node', { shards: 3, readPath: 'worker' }],
  ['a cluster', 'a cluster', {}],
]

for (const seed of seeds(seedCount('WAYMARK_APPEND_SEEDS', 1))) {
  for (const [i, [name, setup, options]] of SCENES.entries()) {
    test(`plans are those of plain reads with ${name}, seed ${seed}`, () =>
      runHistory(seed * SCENES.length + i, setup, options))
  }
}
