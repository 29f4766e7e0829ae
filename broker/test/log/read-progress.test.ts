/**
 * Goal: beside replays that keep a thin link full, a consumer with pauses and upkeep make progress,
 * and a consumer that has left costs no GET.
 * Method: the read cache of both brokers in virtual time. Its link carries one GET at a time.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Metastore } from 'waymark'
import { clock } from 'waymark/internal'
import { simulateClock } from '../../../test/support/simulated-clock.ts'
import { arrivalOf, PATIENCE_MS } from '../../src/log/read/piece.ts'
import { PieceCache } from '../../src/log/read/piece-cache.ts'
import type { Room } from '../../src/log/read/read-queue.ts'
import { newBuffers } from '../support/buffers.ts'

const MIB = 2 ** 20
const EXTENT_BYTES = MIB / 2
const GET_MS = 250
/** The log limits the memory of its GETs. The broker limits that of its requests instead. */
const ROOMS = { log: { newBytes: 8 * MIB, backlogBytes: 20 * MIB }, broker: undefined }

function sleep(delayMs: number): Promise<void> {
  return new Promise(resolve => clock.setTimeout(resolve, delayMs))
}

function newScene(t: TestContext, room: Room | undefined) {
  const run = simulateClock(t)
  const sent: string[] = []
  let freeAtMs = 0
  const get: Metastore['objects']['get'] = async objectId => {
    sent.push(objectId as string)
    freeAtMs = Math.max(freeAtMs, clock.monotonicMs()) + GET_MS
    await sleep(freeAtMs - clock.monotonicMs())
    return new Uint8Array(1)
  }
  const store = { objects: { get } } as Metastore
  const cache = new PieceCache(store, 16 * MIB, newBuffers(), undefined, room)
  const rangeOf = (objectId: string) => ({ objectId, position: 0, sizeBytes: EXTENT_BYTES })
  /** Asks for one extent of each of these objects. @returns the objects that have come */
  const fetch = async (objects: readonly string[]): Promise<string[]> => {
    const pieces = objects
      .map(rangeOf)
      .map(range => cache.find(range) ?? cache.read(range, '', false, 1, 'first'))
    await arrivalOf('all', new Set(pieces), clock.monotonicMs() + PATIENCE_MS)
    for (const piece of pieces) {
      if (piece.isPending) cache.reserve(piece, true)
      else cache.unreserve(piece)
      cache.done(piece)
    }
    return pieces.filter(({ isPending }) => !isPending).map(({ objectId }) => objectId)
  }
  const replay = async (name: number): Promise<void> => {
    for (let next = 0, wanted: string[] = []; !cache.isClosed; ) {
      while (wanted.length < 20) wanted.push(`replay ${name} ${next++}`)
      const served = await fetch(wanted)
      wanted = wanted.filter(objectId => !served.includes(objectId))
    }
  }
  // Their queue is 30 s long, and turns the cache over in 8 s.
  for (let name = 0; name < 6; name++) void replay(name)
  const countOf = (prefix: string): number => sent.filter(id => id.startsWith(prefix)).length
  return { run, cache, fetch, rangeOf, countOf }
}

for (const [name, room] of Object.entries(ROOMS)) {
  test(`${name}: a consumer with pauses of any length is served`, async t => {
    const { run, fetch, countOf } = newScene(t, room)
    const consume = async (pauseMs: number): Promise<void> => {
      for (let extent = 0; extent < 2; extent++) {
        const objectId = `pause ${pauseMs} ${extent}`
        for (let fetches = 1; (await fetch([objectId])).length === 0; fetches++) {
          assert.ok(fetches < 3 || (fetches - 1) * pauseMs < 35_000, `${fetches} of ${objectId}`)
          await sleep(pauseMs)
        }
        assert.equal(countOf(objectId), 1)
      }
    }
    await run(Promise.all([2000, 5000, 20_000, 45_000, 300_000].map(consume)))
  })

  test(`${name}: a consumer that has left costs no GET`, async t => {
    const { run, fetch, countOf } = newScene(t, room)
    await run(fetch(Array.from({ length: 100 }, (_, i) => `left ${i}`)))
    await run(sleep(100_000))
    assert.equal(countOf('left'), 0)
  })

  test(`${name}: upkeep has a third of a link that replays fill`, async t => {
    const { run, cache, rangeOf, countOf } = newScene(t, room)
    const { signal } = new AbortController()
    const reads = Array.from({ length: 200 }, () => cache.readLast(rangeOf('upkeep'), signal))
    await run(Promise.race([Promise.all(reads), sleep(200_000)]))
    const replayed = countOf('replay')
    assert.equal(countOf('upkeep'), 200)
    assert.ok(replayed > 350 && replayed < 450, `${replayed} GETs of replays`)
  })
}

test('a consumer that returns keeps its position in the queue', async t => {
  const { run, fetch, countOf } = newScene(t, ROOMS.log)
  await run(fetch(['pausing']))
  await run(sleep(25_000))
  await run(fetch(['new', 'pausing']))
  assert.deepEqual([countOf('pausing'), countOf('new')], [1, 0])
})

test('a position among backlogs does not count among new records', async t => {
  const { run, cache, fetch, rangeOf } = newScene(t, ROOMS.log)
  await run(fetch(['behind', 'caught up']))
  await run(sleep(10_000))
  const behind = cache.read(rangeOf('behind'), '', false, 1, 'first')
  const caughtUp = cache.read(rangeOf('caught up'), '', false, 1, 'new')
  assert.deepEqual([behind.sinceMs, caughtUp.sinceMs], [0, clock.monotonicMs()])
})

test('a position among later extents does not count among first ones', async t => {
  const { run, cache, rangeOf } = newScene(t, ROOMS.log)
  await run(sleep(1))
  const lost = cache.read(rangeOf('behind'), '', false, 0, 'later')
  cache.reserve(lost, false)
  await run(sleep(10_000))
  assert.equal(lost.state, 'cancelled')
  assert.equal(cache.read(rangeOf('behind'), '', false, 1, 'first').sinceMs, clock.monotonicMs())
})

test('a GET that was sent is kept for a consumer that has shown a long pause', async t => {
  const { run, fetch, countOf } = newScene(t, ROOMS.log)
  while (countOf('pausing') === 0) await run(fetch(['pausing']))
  await run(sleep(60_000))
  // The piece was evicted, and its position was used up.
  await run(fetch(['pausing']))
  assert.equal(countOf('pausing'), 1)
  await run(sleep(90_000))
  assert.deepEqual([await run(fetch(['pausing'])), countOf('pausing')], [['pausing'], 2])
})

test('consumers that leave after a long pause leave room for the pins of others', async t => {
  const { run, fetch } = newScene(t, ROOMS.log)
  const wide = Array.from({ length: 40 }, (_, i) => `left ${i}`)
  for (const pauseMs of [200_000, 40_000]) await run(fetch(wide).then(() => sleep(pauseMs)))
  for (const pauseMs of [25_000, 25_000]) await run(fetch(['pausing']).then(() => sleep(pauseMs)))
  assert.deepEqual(await run(fetch(['pausing'])), ['pausing'])
})
