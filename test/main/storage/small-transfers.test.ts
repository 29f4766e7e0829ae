/**
 * Goal: small objects of a directory cost few tasks and no call through libuv's threads, are as
 * durable as large ones, and fail with the same errors.
 * Method: transfers over a real I/O pool; a directory store whose file calls are recorded.
 */
import assert from 'node:assert/strict'
import { createHook } from 'node:async_hooks'
import { rm } from 'node:fs/promises'
import { basename } from 'node:path'
import { type TestContext, test } from 'node:test'
import { ObjectTransfers } from '../../../src/main/storage/object-transfers.ts'
import { IoPool, type IoRunner } from '../../../src/main/threads/io-pool.ts'
import { transferSmall } from '../../../src/shared/bucket/caller-objects.ts'
import { DirectoryObjectStore } from '../../../src/shared/bucket/stores/directory-object-store.ts'
import { clock } from '../../../src/shared/clock.ts'
import { BLOCKING_CALLS, type FileCalls } from '../../../src/shared/files/file-calls.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

async function newRoot(t: TestContext): Promise<string> {
  const root = await temporaryDirectory()
  t.after(() => rm(root, { recursive: true, force: true }))
  return root
}

async function openTransfers(t: TestContext) {
  const root = await temporaryDirectory()
  const location = { type: 'directory', root } as const
  const pool = new IoPool(location, { min: 1, max: 2 })
  t.after(async () => {
    await pool.close()
    await rm(root, { recursive: true })
  })
  const tasks: string[] = []
  pool.observer = { onTask: name => tasks.push(name), onRequest() {} }
  return { transfers: new ObjectTransfers(pool, location, 2), tasks }
}

test('puts and gets of the same moment share a task', async t => {
  const { transfers, tasks } = await openTransfers(t)
  const values = Array.from({ length: 100 }, (_, i) => i)
  const reused = new Uint8Array(3)
  await Promise.all(values.map(i => transfers.put(`object/${i}`, [reused.fill(i)], 3)))
  const found = await Promise.all(values.map(i => transfers.get(`object/${i}`, 1, 2)))
  assert.deepEqual(
    found,
    values.map(i => Uint8Array.of(i, i)),
  )
  assert.deepEqual(tasks, new Array(4).fill('smallTransfers'))
  assert.equal(transfers.isBusy, false)
})

test('one that fails has its own error, and the others of its task succeed', async t => {
  const { transfers } = await openTransfers(t)
  const [one, other] = [Uint8Array.of(1), Uint8Array.of(2)]
  await transfers.put('object/a', [one], 1)
  const outcomes = await Promise.allSettled([
    transfers.put('object/a', [one], 1),
    transfers.put('object/a', [other], 1),
    transfers.get('object/none', 0, 1),
    transfers.get('object/a', 0, 2),
    transfers.put('object/b', [other], 1),
  ])
  assert.deepEqual(
    outcomes.map(outcome => (outcome.status === 'rejected' ? outcome.reason.code : 'done')),
    ['done', 'CONFLICT', 'OUT_OF_RANGE', 'OUT_OF_RANGE', 'done'],
  )
  assert.deepEqual(await transfers.get('object/a', 0, 1), one)
})

test('a put whose thread hangs is tried again by a task that can time out', async t => {
  t.mock.method(clock, 'setTimeout', (task: () => void) => setTimeout(task, 1))
  const tasks: string[] = []
  const run = ({ type }: { type: string }) => {
    tasks.push(type)
    return type === 'smallTransfers' ? new Promise(() => {}) : Promise.resolve(null)
  }
  const transfers = new ObjectTransfers({ run } as IoRunner, { type: 'directory', root: '' }, 1)
  await transfers.put('object/a', [Uint8Array.of(1)], 1)
  assert.deepEqual(tasks, ['smallTransfers', 'putCallerObject'])
})

test('files are synced before they get their names, and their directory once after', async t => {
  const steps: string[] = []
  const files: FileCalls = {
    ...BLOCKING_CALLS,
    async open(path, flags) {
      const file = await BLOCKING_CALLS.open(path, flags)
      const sync = file.sync.bind(file)
      file.sync = () => {
        steps.push(flags === 'r' ? `sync ${basename(path)}` : 'sync file')
        return sync()
      }
      return file
    },
    link(from, to) {
      steps.push('link')
      return BLOCKING_CALLS.link(from, to)
    },
  }
  const store = new DirectoryObjectStore(await newRoot(t), files)
  const put = (name: string) =>
    transferSmall(store, { key: `object/${name}`, body: new Uint8Array(9) })
  await put('first')
  steps.length = 0
  let requests = 0
  const hook = createHook({
    init(_, type) {
      if (type.startsWith('FSREQ')) requests++
    },
  }).enable()
  const outcomes = await Promise.all([put('a'), put('b')])
  hook.disable()
  assert.deepEqual(outcomes, ['created', 'created'])
  assert.deepEqual(steps, ['sync file', 'sync file', 'link', 'link', 'sync object'])
  assert.equal(requests, 0)
})

test('a small range is read in one step, without a file handle', async t => {
  const open = t.mock.fn(BLOCKING_CALLS.open)
  const store = new DirectoryObjectStore(await newRoot(t), { ...BLOCKING_CALLS, open })
  await store.put('object/a', Uint8Array.of(1, 2, 3))
  open.mock.resetCalls()
  const outcome = await transferSmall(store, { key: 'object/a', offset: 1, length: 2 })
  assert.deepEqual(outcome, Uint8Array.of(2, 3))
  assert.equal(open.mock.callCount(), 0)
})

test('blocking gets have the results and errors of other gets', async t => {
  const root = await newRoot(t)
  const plain = new DirectoryObjectStore(root)
  const blocking = new DirectoryObjectStore(root, BLOCKING_CALLS)
  await plain.put('object/a', Uint8Array.of(1, 2, 3))
  for (const key of ['object/a', 'object/none', 'object', 'object/a/below']) {
    for (const offset of [0, 2, 3, 2 ** 40]) {
      for (const length of [0, 1, 3, 4, 2 ** 40]) {
        const range = { offset, length }
        assert.deepEqual(await blocking.get(key, range), await plain.get(key, range))
      }
    }
  }
  const signal = AbortSignal.abort()
  await assert.rejects(blocking.get('object/a', { length: 1, signal }), { name: 'AbortError' })
  await assert.rejects(blocking.get('object/a', { offset: -1, length: 1 }), /offset must be/)
  await rm(root, { recursive: true })
  await assert.rejects(blocking.get('object/a', { length: 1 }), { code: 'UNAVAILABLE' })
})
