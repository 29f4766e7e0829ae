/**
 * A model of consumers that follow a few logs as a broker's do, so that their fetches start late and
 * share reads. It runs on real nodes and in virtual time.
 *
 *  1. A plan has every append that was acknowledged or fetched anywhere before its call.
 *  2. A plan has the extents that its budget allows, and all agree on the object of each offset.
 *  3. Most consumers wait for an hour, so one that loses a wake-up stays behind.
 */
import assert from 'node:assert/strict'
import type { FetchPlan, Metastore, MetastoreError, TopicPartition } from '../../../src/index.ts'
import { sleep } from '../../../src/shared/clock.ts'
import type { Dice } from '../../support/dice.ts'
import { requestOf } from './calls.ts'

const EXTENT_BYTES = 10

type Reader = Pick<Metastore, 'planFetch'>

interface Log {
  readonly topicPartition: TopicPartition
  /** The greatest next offset that any call has returned. */
  seenEnd: number
  /** By offset. */
  readonly objectIds: string[]
}

interface Position {
  readonly log: Log
  readonly topicPartition: TopicPartition
  readonly maxBytes: number
  offset: number
}

interface Consumer {
  readonly name: string
  readonly positions: Position[]
}

export class FollowedLogs {
  readonly #logs: Log[]
  readonly #dice: Dice
  readonly #consumers = new Set<Consumer>()
  #failure: unknown

  constructor(partitions: readonly TopicPartition[], dice: Dice) {
    this.#logs = partitions.map(topicPartition => ({ topicPartition, seenEnd: 0, objectIds: [] }))
    this.#dice = dice
  }

  /** Appends to some logs of one shard, and retries until the outcome is known. */
  async append(store: Metastore): Promise<void> {
    const first = this.#dice.pick(this.#logs)
    const shard = store.shardOf(first.topicPartition)
    const logs = this.#logs.filter(
      log =>
        log === first || (store.shardOf(log.topicPartition) === shard && this.#dice.chance(50)),
    )
    const objectId = await persist(() => store.newObjectId(first.topicPartition))
    const batches = logs.map(({ topicPartition }) => ({ topicPartition, sizeBytes: EXTENT_BYTES }))
    const results = await persist(() => store.append(requestOf(objectId, batches)))
    for (const [i, result] of results.entries()) {
      assert.ok(result.status === 'appended')
      noteExtent(logs[i], result.baseOffset, objectId)
    }
  }

  /** Starts consumers, which run until stop() has their name. */
  follow(name: string, store: Reader, count: number): void {
    const dice = this.#dice
    for (let i = 0; i < count; i++) {
      const positions = Array.from({ length: dice.whole(1, 4) }, (): Position => {
        const log = dice.pick(this.#logs)
        const maxBytes = EXTENT_BYTES * dice.pick([1, 2, 100])
        return { log, topicPartition: log.topicPartition, maxBytes, offset: 0 }
      })
      const consumer = { name, positions }
      this.#consumers.add(consumer)
      this.#consume(consumer, store).catch(error => {
        if (this.#consumers.has(consumer)) this.#failure ??= new Error(`${name}: ${error.stack}`)
      })
    }
  }

  /** @param name default: all consumers */
  stop(name?: string): void {
    for (const one of this.#consumers)
      if (one.name === (name ?? one.name)) this.#consumers.delete(one)
  }

  /** Names a consumer that lacks an append; else it is empty. @throws a consumer's failure */
  lagging(): string {
    if (this.#failure !== undefined) throw this.#failure
    const found = [...this.#consumers].find(({ positions }) =>
      positions.some(({ log, offset }) => offset < log.seenEnd),
    )
    return found === undefined ? '' : `a consumer on ${found.name} lags`
  }

  async #consume(consumer: Consumer, store: Reader): Promise<void> {
    const [dice, { positions }] = [this.#dice, consumer]
    while (this.#consumers.has(consumer)) {
      const waitMs = dice.pick([0, 250, 3_600_000, 3_600_000])
      const minBytes = waitMs === 250 ? dice.pick([1, 3 * EXTENT_BYTES]) : 1
      const options = { waitMs, minBytes, awaitWrites: false, partial: dice.chance(50) }
      const ends = positions.map(({ log }) => log.seenEnd)
      const plans = await store.planFetch(positions, options).catch(expectPassing)
      for (const [i, plan] of (plans ?? []).entries()) {
        if ('code' in plan) expectPassing(plan)
        else advance(positions[i], plan, ends[i])
      }
      await sleep(dice.pick([1, 1, 5, 30]))
    }
  }
}

function advance(position: Position, { nextOffset, extents }: FetchPlan, seenEnd: number): void {
  const { log, offset, maxBytes } = position
  assert.ok(nextOffset >= seenEnd, `a stale plan ends at ${nextOffset}, not ${seenEnd}`)
  assert.equal(extents.length, Math.min(nextOffset - offset, maxBytes / EXTENT_BYTES))
  log.seenEnd = Math.max(log.seenEnd, nextOffset)
  for (const { baseOffset, objectId } of extents) {
    assert.equal(baseOffset, position.offset++)
    noteExtent(log, baseOffset, objectId)
  }
}

function noteExtent(log: Log, offset: number, objectId: string): void {
  log.objectIds[offset] ??= objectId
  assert.equal(objectId, log.objectIds[offset])
  log.seenEnd = Math.max(log.seenEnd, offset + 1)
}

function expectPassing(error: MetastoreError): undefined {
  if (!error.retryable && error.code !== 'INDETERMINATE') throw error
}

async function persist<T>(call: () => Promise<T>): Promise<T> {
  for (;;) {
    const result = await call().catch(expectPassing)
    if (result !== undefined) return result
    await sleep(20)
  }
}
