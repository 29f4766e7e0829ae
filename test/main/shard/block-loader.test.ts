/**
 * Goal: each load ends once, in order, with its verified block or without any. The loads of a turn
 * are one batch. A thread that fails, and close(), end the loads that are left.
 * Method: a file of stored blocks, and real threads.
 */

import assert from 'node:assert/strict'
import { closeSync, openSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import type { Worker } from 'node:worker_threads'
import { ByteWriter } from '../../../src/codec/bytes.ts'
import { putChecksum } from '../../../src/codec/checksum.ts'
import { lz4Compress } from '../../../src/codec/lz4.ts'
import type { BlockPlace } from '../../../src/codec/table/index-page.ts'
import { BLOCK_COMPRESSION } from '../../../src/codec/table/table-format.ts'
import { BlockLoader } from '../../../src/main/shard/block-loader.ts'
import { LOAD_OUTCOME, LOAD_SLOTS, LoadRing } from '../../../src/shared/tables/load-ring.ts'
import { eagerLoaders } from '../../support/eager-loaders.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'

const BLOCKS = Array.from({ length: 50 }, (_, number) =>
  Uint8Array.from({ length: 8192 - 160 * number }, (_, at) => (at * number) >> 3),
)
const file = new ByteWriter()
const PLACES: BlockPlace[] = BLOCKS.map((block, number) => {
  const offset = file.length
  if (number % 2 === 0) file.raw(block).u8(BLOCK_COMPRESSION.none)
  else file.raw(lz4Compress(block)).u8(BLOCK_COMPRESSION.lz4)
  putChecksum(file, offset)
  return { offset, storedBytes: file.length - offset, rawBytes: block.length }
})
const directory = await temporaryDirectory()
await writeFile(join(directory, 'table'), file.view())
const descriptor = openSync(join(directory, 'table'), 'r')
after(async () => {
  closeSync(descriptor)
  await rm(directory, { recursive: true })
})

eagerLoaders()

function start(t: TestContext): { loader: BlockLoader; threads: Worker[] } {
  const loader = new BlockLoader()
  const threads: Worker[] = []
  const note = (thread: Worker): unknown => threads.push(thread)
  process.on('worker', note)
  t.after(async () => {
    process.off('worker', note)
    await loader.close()
  })
  return { loader, threads }
}

/** The blocks in the order in which their loads have ended. */
function loadAll(loader: BlockLoader, places: BlockPlace[]): Promise<unknown[]> {
  return new Promise(resolve => {
    const ended: unknown[] = []
    const end = (block: Uint8Array | undefined): void => {
      if (ended.push(block?.slice()) === places.length) resolve(ended)
    }
    for (const place of places) assert.ok(loader.load({ descriptor, place, end }))
  })
}

test('the loads of a turn are one batch, and a bad one spoils no other', async t => {
  const { loader } = start(t)
  const publish = t.mock.method(LoadRing.prototype, 'publish')
  const damaged = { ...PLACES[3], offset: PLACES[3].offset + 1 }
  const truncated = { ...PLACES[49], offset: PLACES[49].offset + 1 }
  const found = await loadAll(loader, [damaged, ...PLACES, truncated])
  assert.deepEqual(found, [undefined, ...BLOCKS, undefined])
  assert.deepEqual([publish.mock.callCount(), loader.isBusy], [1, false])
})

test('on a slow disk four threads share the loads, also more than the ring holds', async t => {
  const { loader, threads } = start(t)
  const { publish } = LoadRing.prototype
  t.mock.method(LoadRing.prototype, 'publish', function (this: LoadRing, end: number) {
    publish.call(this, end)
    for (let helper = 0; helper < 3; helper++) this.noteDiskSlow()
  })
  const numbers = Array.from({ length: 3 * LOAD_SLOTS }, (_, at) => (at * 7) % BLOCKS.length)
  const [places, blocks] = [numbers.map(at => PLACES[at]), numbers.map(at => BLOCKS[at])]
  for (let round = 0; round < 10; round++) assert.deepEqual(await loadAll(loader, places), blocks)
  assert.equal(threads.length, 4)
})

test('a block that is larger than a slot is left to the worker', t => {
  const place = { ...PLACES[0], rawBytes: 8193 }
  assert.equal(start(t).loader.load({ descriptor, place, end: () => assert.fail() }), false)
})

for (const ending of ['close()', 'a failure of the thread']) {
  test(`${ending} ends all loads, and later ones are left to the worker`, async t => {
    const { loader, threads } = start(t)
    await loadAll(loader, PLACES)
    t.mock.method(LoadRing.prototype, 'publish', () => {})
    const places = new Array<BlockPlace>(2 * LOAD_SLOTS).fill(PLACES[0])
    const loading = loadAll(loader, places)
    await new Promise(setImmediate)
    await (ending === 'close()' ? loader.close() : threads[0].terminate())
    if (ending === 'close()') assert.equal(loader.isBusy, false)
    assert.deepEqual(await loading, new Array(places.length).fill(undefined))
    assert.equal(loader.load({ descriptor, place: PLACES[0], end: () => assert.fail() }), false)
    assert.ok(threads.every(({ threadId }) => threadId === -1))
  })
}

test('close() ends no load before the thread has exited', async t => {
  const { loader, threads } = start(t)
  await loadAll(loader, PLACES)
  const idsAtEnd: number[] = []
  loader.load({ descriptor, place: PLACES[0], end: () => idsAtEnd.push(threads[0].threadId) })
  await loader.close()
  assert.deepEqual(idsAtEnd, [-1])
})

test('a load ends only with its own outcome, and after those before it', async t => {
  const { loader } = start(t)
  const { outcomeOf } = LoadRing.prototype
  let isHeld = true
  const looks = t.mock.method(
    LoadRing.prototype,
    'outcomeOf',
    function (this: LoadRing, load: number) {
      return isHeld && load === 0 ? LOAD_OUTCOME.pending : outcomeOf.call(this, load)
    },
  )
  const first = loadAll(loader, PLACES.slice(0, 2))
  await until('the loader has rung', () => looks.mock.callCount() > 0)
  isHeld = false
  await loadAll(loader, [PLACES[2]])
  assert.deepEqual(await first, BLOCKS.slice(0, 2))
})
