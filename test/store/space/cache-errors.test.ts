/**
 * Goal: every error of the local cache is a miss. No call of the store fails because of one, except
 * that a synchronous read says that only the bucket has its row.
 * Method: in all threads, each kind of call on the cache's files fails with EIO in turn, while a
 * store opens, reads, flushes and compacts.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import threads, { type WorkerOptions } from 'node:worker_threads'
import { Metastore } from '../../../src/index.ts'
import { eagerLoaders } from '../../support/eager-loaders.ts'
import { directoryInMemory } from '../../support/temporary-directory.ts'

const TP = { topicId: '0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11', partition: 0 }
/** These come only when a missed range is written. */
const OF_RANGES = ['writeSync', 'ftruncateSync', 'mkdirSync']
const CALLS = [
  ...['openSync', 'readSync', 'fstatSync', 'closeSync', ...OF_RANGES],
  ...['readdir', 'stat', 'rm', 'open', 'mkdir', 'writeFile', 'rename'],
]
const PRELOAD = fileURLToPath(new URL('failing-cache.cjs', import.meta.url))
const [failing, failures] = [0, 1].map(() => new Int32Array(new SharedArrayBuffer(4)))
const descriptors = new Uint8Array(new SharedArrayBuffer(65_536))

Atomics.store(failing, 0, -1)
threads.setEnvironmentData('failing cache', { calls: CALLS, failing, failures, descriptors })
threads.Worker = class extends threads.Worker {
  constructor(script: string | URL, options: WorkerOptions = {}) {
    super(script, { ...options, execArgv: ['--require', PRELOAD] })
  }
}
createRequire(import.meta.url)(PRELOAD)
eagerLoaders()

const directory = await directoryInMemory()
after(() => rm(directory, { recursive: true }))
const values = new Map<string, Uint8Array>()

function open(): Promise<Metastore> {
  return Metastore.open({
    ...{ dataDir: join(directory, 'data'), objectStore: `file:${join(directory, 'bucket')}` },
    ...{ shards: 1, workers: 1, ioThreads: { min: 1, max: 1 }, durability: 'os' },
  })
}

async function addTable(store: Metastore): Promise<void> {
  for (let i = 0; i < 40; i++) values.set(`${i}`, new Uint8Array(randomBytes(4000)))
  await Promise.all([...values].map(([key, value]) => store.records('k').put(TP, key, value)))
  await store.flush()
}

async function expectValues(store: Metastore): Promise<void> {
  const records = store.records('k')
  try {
    assert.deepEqual(records.getSync(TP, '0'), values.get('0'))
  } catch (error) {
    assert.match(String(error), /bucket/)
    assert.equal((error as { code: string }).code, 'UNAVAILABLE')
  }
  for (const [key, value] of values) assert.deepEqual(await records.get(TP, key), value)
}

{
  await using store = await open()
  await addTable(store)
}

for (const [position, call] of CALLS.entries()) {
  test(`EIO from ${call} on the cache fails no call of the store`, async t => {
    if (OF_RANGES.includes(call)) {
      await rm(join(directory, 'data', 'cache'), { recursive: true, force: true })
    }
    Atomics.store(failures, 0, 0)
    Atomics.store(failing, 0, position)
    t.after(() => void Atomics.store(failing, 0, -1))
    await using store = await open()
    await expectValues(store)
    await addTable(store)
    await store.compact()
    await expectValues(store)
    assert.ok(Atomics.load(failures, 0) > 0, 'the call was never made')
  })
}
