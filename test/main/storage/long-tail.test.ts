/**
 * Goal: callers hardly notice that one of 100 requests takes 1 to 5 s, or that others read slowly.
 * Method: the real transfers and pool over a store with the times of S3, on a simulated clock. The
 * same seed runs with and without the slow requests.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { checkpointKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { ObjectTransfers } from '../../../src/main/storage/object-transfers.ts'
import { IoPool } from '../../../src/main/threads/io-pool.ts'
import type { CallOptions, ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { clock, sleep } from '../../../src/shared/clock.ts'
import { mapConcurrent } from '../../../src/shared/map-concurrent.ts'
import { Dice } from '../../support/dice.ts'
import { simulateClock } from '../../support/simulated-clock.ts'

const UPLOADS = Number(process.env.WAYMARK_LONG_TAIL_UPLOADS ?? 2000)
const INTERVAL_MS = 250
const EXTENT = new Uint8Array(1024 * 1024)

interface Weather {
  /** The percentage of requests that take 1 to 5 s. */
  slowPercent: number
  /** The standard deviation of the logarithm of the other times. */
  spread?: number
  getMs?: number
  repeatsSlow?: boolean
}

function newBucket(
  context: TestContext,
  { slowPercent, spread = 0.3, getMs = 38, repeatsSlow }: Weather,
) {
  const dice = new Dice(1)
  const counts = { puts: 0, gets: 0 }
  const wait = (usualMs: number, options?: CallOptions): Promise<void> => {
    const bell =
      Math.sqrt(-2 * Math.log(dice.between(1, 0))) * Math.cos(dice.between(0, 2 * Math.PI))
    const slowMs = dice.between(1000, 5000)
    return sleep(dice.chance(slowPercent) ? slowMs : usualMs * Math.exp(spread * bell), options)
  }
  const store: Pick<ObjectStore, 'put' | 'get'> = {
    async put(_key, _body, options) {
      counts.puts++
      await wait(45, options)
      return 'created'
    },
    async get(_key, options) {
      counts.gets++
      await wait(getMs, options)
      return EXTENT
    },
  }
  const location = { type: 'object', store: store as ObjectStore } as const
  const pool = new IoPool(location, { min: 1, max: 2 }, repeatsSlow)
  context.after(() => pool.close())
  return { transfers: new ObjectTransfers(pool, location, 2), pool, counts }
}

/** The sorted waits of a batch every 25 ms: for its upload, and for all uploads before. */
async function produce(transfers: ObjectTransfers, uploads: number): Promise<number[]> {
  const waits: number[] = []
  let committed: Promise<unknown> = Promise.resolve()
  for (let i = 0; i < uploads; i++) {
    await sleep(INTERVAL_MS)
    const sealedAt = clock.monotonicMs()
    const put = transfers.put(`object/${i}`, [Uint8Array.of(1)], 1)
    committed = Promise.all([committed, put]).then(() => {
      for (let ms = 25; ms <= INTERVAL_MS; ms += 25) waits.push(clock.monotonicMs() - sealedAt + ms)
    })
  }
  await committed
  return waits.sort((a, b) => a - b)
}

function p999(sorted: readonly number[]): number {
  return sorted[Math.floor(0.999 * sorted.length)]
}

for (const spread of [0.3, 0.6]) {
  test(`a producer's p99.9 stays, with ordinary times that spread by ${spread}`, async context => {
    const finish = simulateClock(context)
    const calm = newBucket(context, { slowPercent: 0, spread })
    const rough = newBucket(context, { slowPercent: 1, spread })
    const without = p999(await finish(produce(calm.transfers, UPLOADS)))
    const ratio = p999(await finish(produce(rough.transfers, UPLOADS))) / without
    const morePuts = rough.counts.puts / UPLOADS - 1
    context.diagnostic(
      `${ratio.toFixed(2)} of ${without.toFixed(0)} ms; ${(100 * morePuts).toFixed(1)} % more puts`,
    )
    assert.ok(ratio <= 1.5, `${ratio}`)
    assert.ok(morePuts > 0 && morePuts <= 0.1, `${morePuts}`)
  })
}

test('the longest read of a backlog is at most three times as long', async context => {
  const finish = simulateClock(context)
  const longest = async (slowPercent: number): Promise<number> => {
    const { transfers } = newBucket(context, { slowPercent })
    const reading = mapConcurrent(Array(1000).fill('object/a'), 12, async key => {
      const startedAt = clock.monotonicMs()
      await transfers.get(key, 0, EXTENT.length)
      return clock.monotonicMs() - startedAt
    })
    return Math.max(...(await finish(reading)))
  }
  const without = await longest(0)
  const ratio = (await longest(1)) / without
  context.diagnostic(`${ratio.toFixed(2)} of ${without.toFixed(0)} ms`)
  assert.ok(ratio <= 3, `${ratio}`)
})

test('a producer does not notice reads of 8 s that take all their places and memory', async context => {
  const finish = simulateClock(context)
  const longest = async (reads: number): Promise<number> => {
    const { transfers } = newBucket(context, { slowPercent: 0, spread: 0, getMs: 8000 })
    // Some are refused for want of memory, and close() ends the others.
    for (let i = 0; i < reads; i++) transfers.get('object/a', 0, EXTENT.length).catch(() => {})
    for (let i = 0; i < reads; i++) transfers.get('object/a', 0, 0).catch(() => {})
    return Math.max(...(await finish(produce(transfers, 20))))
  }
  assert.equal(await longest(300), await longest(0))
})

test('upkeep and checkpoints are not repeated, and nothing is when the option is off', async context => {
  const finish = simulateClock(context)
  const slow = { slowPercent: 100 }
  const [on, off] = [newBucket(context, slow), newBucket(context, { ...slow, repeatsSlow: false })]
  const bytes = Uint8Array.of(1)
  const key = checkpointKey('11111111-1111-4111-8111-111111111111', 'a')
  await finish(on.transfers.put('object/a', [bytes], 1, false, 'upkeep'))
  await finish(on.transfers.get('object/a', 0, EXTENT.length, undefined, 'upkeep'))
  await finish(on.pool.run({ type: 'create', key, bytes }))
  await finish(off.transfers.put('object/a', [bytes], 1))
  assert.deepEqual(
    [on.counts, off.counts],
    [
      { puts: 2, gets: 1 },
      { puts: 1, gets: 0 },
    ],
  )
  await finish(on.transfers.put('object/b', [bytes], 1))
  assert.ok(on.pool.repeats > 0)
})
