/**
 * Goal: the data on its way never takes more memory than the limit, in large calls or in many small
 * ones, nor more than half of the I/O tasks; what has ended takes nothing. No priority stops a
 * higher one. A call that ends leaves the queue at once, and every waiting call gets its turn.
 * Method: an I/O pool whose tasks end when the test says so.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ObjectTransfers } from '../../../src/main/storage/object-transfers.ts'
import { TRANSFER_BYTES_MAX } from '../../../src/main/storage/transfer-queue.ts'
import { CallLimits } from '../../../src/main/threads/call-limits.ts'
import type { IoRunner } from '../../../src/main/threads/io-pool.ts'
import type { IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import type { StoreLocation } from '../../../src/shared/bucket/stores/store-location.ts'
import { PRIORITIES } from '../../../src/shared/priority.ts'

const MIB = 1024 * 1024
const WAITS = new CallLimits({}, true)
const OVERLOADED = { code: 'OVERLOADED', details: { retryAfterMs: 100 } }
const THREADS = 2
/** Half of the 24 that each thread has. */
const TASKS_MAX = 24

class HeldPool {
  readonly tasks: { task: IoTask; priority: unknown; end(): void; fail(error: Error): void }[] = []
  readonly transfers: ObjectTransfers

  constructor(location: StoreLocation = { type: 'memory', name: 'unused' }) {
    const run = (task: IoTask): Promise<never> =>
      new Promise((resolve, reject) => {
        this.tasks.push({
          task,
          priority: task.priority,
          end: () => resolve([] as never),
          fail: reject,
        })
      })
    this.transfers = new ObjectTransfers({ run } as IoRunner, location, THREADS)
  }

  /** Also the tasks that begin when others have ended. */
  async endAll(): Promise<void> {
    for (const task of this.tasks) {
      task.end()
      await nextTurn()
    }
  }
}

test('calls are refused while the data of others takes all the memory', async () => {
  const pool = new HeldPool()
  const { transfers, tasks } = pool
  const half = TRANSFER_BYTES_MAX / 2
  const first = transfers.get('k', 0, TRANSFER_BYTES_MAX)
  await assert.rejects(transfers.get('k', 0, 0), OVERLOADED)
  await assert.rejects(transfers.sizeOf('k'), OVERLOADED)
  await assert.rejects(transfers.put('k', [new Uint8Array(1)], 1, false, 'upkeep'), OVERLOADED)
  tasks[0].fail(new Error('failed'))
  await assert.rejects(first, /failed/)
  assert.equal(transfers.isBusy, false)

  const second = transfers.get('k', 0, half)
  await assert.rejects(transfers.get('k', 0, half), OVERLOADED)
  const third = transfers.get('k', 0, half - 10_000)
  await pool.endAll()
  await Promise.all([second, third])
  assert.equal(transfers.isBusy, false)
})

test('only the puts of writes are retried with short pauses', async () => {
  const pool = new HeldPool()
  const puts = PRIORITIES.map(priority =>
    pool.transfers.put(priority, [new Uint8Array(MIB)], MIB, false, priority),
  )
  await nextTurn()
  await pool.endAll()
  await Promise.all(puts)
  assert.equal(pool.tasks.length, PRIORITIES.length)
  const short = pool.tasks.flatMap(({ task }) =>
    'maxDelayMs' in task ? [[task.priority, task.maxDelayMs]] : [],
  )
  assert.deepEqual(short, [['write', 1000]])
})

test('small calls have a limit too, and take half of the tasks at most', async () => {
  const pool = new HeldPool()
  const { transfers, tasks } = pool
  const sizeBytes = 1_000_000
  const calls = Array.from({ length: 300 }, () => transfers.get('k', 0, sizeBytes))
  const ended = Promise.allSettled(calls)
  assert.equal(tasks.length, TASKS_MAX)
  await pool.endAll()
  const refused = (await ended).filter(({ status }) => status === 'rejected').length
  assert.equal(tasks.length + refused, calls.length)
  // Each counts 4096 bytes more than its data.
  assert.equal(tasks.length, Math.floor(TRANSFER_BYTES_MAX / (sizeBytes + 4096)))
})

test('eight small reads share a place, and other small calls do not', async () => {
  const pool = new HeldPool()
  const { transfers, tasks } = pool
  const calls = (['upkeep', 'read', 'write'] as const).flatMap(priority =>
    Array.from({ length: 200 }, () => transfers.get('k', 0, 100, undefined, priority)),
  )
  const started = (wanted: string): number => tasks.filter(task => task.priority === wanted).length
  assert.deepEqual(['upkeep', 'read', 'write'].map(started), [12, 8 * TASKS_MAX, TASKS_MAX])
  await pool.endAll()
  await Promise.all(calls)
})

test('upkeep leaves memory to reads, and reads leave memory to writes', async () => {
  const pool = new HeldPool()
  const { transfers } = pool
  const quarter = TRANSFER_BYTES_MAX / 4 - 4096
  const calls = [
    transfers.get('k', 0, TRANSFER_BYTES_MAX, undefined, 'upkeep'),
    transfers.get('k', 0, quarter),
    transfers.get('k', 0, quarter, undefined, 'write'),
  ]
  for (const priority of ['write', 'read', 'upkeep'] as const) {
    await assert.rejects(transfers.sizeOf('k', priority), OVERLOADED)
  }
  await pool.endAll()
  await Promise.all(calls)
})

test('writes start beside all other calls, and a free place goes to reads before upkeep', async () => {
  const pool = new HeldPool()
  const { transfers, tasks } = pool
  const calls = (['upkeep', 'read', 'write'] as const).flatMap(priority =>
    Array.from({ length: 30 }, () => transfers.get('k', 0, 1024 * 1024, undefined, priority)),
  )
  const started = (from: number): unknown[] => tasks.slice(from).map(({ priority }) => priority)
  const some = (count: number, priority: string): string[] => Array(count).fill(priority)
  assert.deepEqual(started(0), [...some(12, 'upkeep'), ...some(24, 'read'), ...some(24, 'write')])
  // Eleven of upkeep and two reads end.
  for (const task of tasks.slice(1, 14)) task.end()
  await nextTurn()
  assert.deepEqual(started(60), ['read', 'read'])
  await pool.endAll()
  await Promise.all(calls)
})

test('a lone backlog has all places of reads, holds up no read, and gets what reads leave', async () => {
  const pool = new HeldPool()
  const { transfers, tasks } = pool
  const calls = (['backlog', 'read'] as const).flatMap(priority =>
    Array.from({ length: 400 }, () => transfers.get('k', 0, 100, undefined, priority)),
  )
  const of = (wanted: string) => tasks.filter(task => task.priority === wanted)
  assert.deepEqual([of('backlog').length, of('read').length], [8 * TASKS_MAX, 8 * TASKS_MAX])
  for (const task of of('backlog')) task.end()
  await nextTurn()
  // While reads fill their share, the backlog goes on in one place.
  assert.equal(of('backlog').length, 8 * TASKS_MAX + 8)
  await pool.endAll()
  await Promise.all(calls)
})

/** A call that the test can end. */
function endable(waits?: true): CallLimits {
  return new CallLimits({ signal: new AbortController().signal }, waits)
}

for (const location of [undefined, { type: 'directory', root: '' } as const]) {
  test(`ended calls are never begun, and free their room at once (${location?.type ?? 'bucket'})`, async () => {
    for (const priority of PRIORITIES) {
      const pool = new HeldPool(location)
      const { transfers, tasks } = pool
      const holding = Array.from({ length: 30 }, () =>
        transfers.get('held', 0, MIB, undefined, priority),
      )
      // These wait for a place, until the largest has filled the room. The others wait for room.
      const limits: CallLimits[] = []
      const next = (): CallLimits => limits[limits.push(endable(true)) - 1]
      const ended = Promise.allSettled(
        [1, MIB, 220 * MIB, 10 * MIB, 1].flatMap((size): Promise<unknown>[] => [
          transfers.get('ended', 0, size, undefined, priority, next()),
          transfers.put('ended', [Uint8Array.of(1)], 1, false, priority, next()),
          transfers.sizeOf('ended', priority, next()),
        ]),
      )
      await nextTurn()
      await assert.rejects(transfers.get('k', 0, 100 * MIB, undefined, priority), OVERLOADED)
      for (const one of limits.toReversed()) one.end(new Error('aborted'))
      const later = transfers.get('later', 0, 220 * MIB, undefined, priority)
      assert.ok((await ended).every(({ status }) => status === 'rejected'))
      await pool.endAll()
      await Promise.all([...holding, later])
      assert.equal(tasks.length, holding.length + 1)
      assert.equal(transfers.isBusy, false)
    }
  })
}

test('a call that ends in the moment of its turn is not begun', async () => {
  const { transfers, tasks } = new HeldPool()
  const holding = Array.from({ length: TASKS_MAX }, () => transfers.get('held', 0, MIB))
  const limits = [endable(), endable(true)]
  const ended = Promise.allSettled([
    transfers.get('ended', 0, 200 * MIB, undefined, 'read', limits[0]),
    transfers.put('ended', [], 100 * MIB, false, 'write', limits[1]),
  ])
  // The first end admits the put.
  for (const one of limits) one.end(new Error('aborted'))
  await ended
  assert.equal(tasks.length, holding.length)
  for (const task of tasks) task.end()
  await Promise.all(holding)
})

test('a small transfer that has failed is not tried again for an ended call', async () => {
  const { transfers, tasks } = new HeldPool({ type: 'directory', root: '' })
  const limits = endable()
  const get = transfers.get('k', 0, 1, undefined, 'read', limits)
  await nextTurn()
  limits.end(new Error('aborted'))
  assert.equal(transfers.isBusy, true, 'a transfer that has begun keeps its room')
  tasks[0].fail(new Error('failed'))
  await assert.rejects(get, /aborted/)
  assert.equal(tasks.length, 1)
})

test('a waiting call of any size and priority gets its turn while others keep coming', async () => {
  const READERS = 40
  const cases = PRIORITIES.flatMap(priority =>
    [8 * MIB, TRANSFER_BYTES_MAX].map(sizeBytes => ({ priority, sizeBytes })),
  )
  for (const { priority, sizeBytes } of cases) {
    const { transfers, tasks } = new HeldPool()
    let isServed = false
    const readers = PRIORITIES.flatMap(theirs =>
      Array.from({ length: READERS }, async () => {
        while (!isServed) await transfers.get('k', 0, 8 * MIB, undefined, theirs, WAITS)
      }),
    )
    const served = transfers.get('late', 0, sizeBytes, undefined, priority, WAITS).then(() => {
      isServed = true
    })
    let ended = 0
    for (; ended < tasks.length; ended++) {
      assert.ok(isServed || ended < 20 * readers.length, `${priority} of ${sizeBytes} starves`)
      const bytes = tasks
        .slice(ended)
        .reduce((sum, { task }) => sum + ('length' in task ? task.length : 0), 0)
      assert.ok(bytes <= 1.75 * TRANSFER_BYTES_MAX)
      tasks[ended].end()
      await nextTurn()
    }
    await Promise.all([served, ...readers])
  }
})

test('a call that does not wait takes no room from one that does, but has its reserve', async () => {
  const pool = new HeldPool()
  const { transfers } = pool
  const calls = [
    transfers.get('k', 0, 100 * MIB),
    transfers.get('k', 0, 200 * MIB, undefined, 'upkeep', WAITS),
    transfers.get('k', 0, MIB, undefined, 'write'),
  ]
  await assert.rejects(transfers.get('k', 0, MIB), OVERLOADED)
  await pool.endAll()
  await Promise.all(calls)
})

test("a bucket in memory keeps a put's one copy, which no caller can change", async () => {
  const bucket = new MemoryObjectStore()
  const bodies: Uint8Array[] = []
  const run = async (task: IoTask) => {
    assert.ok(task.type === 'putCallerObject')
    bodies.push(task.body)
    await bucket.put(task.key, task.body)
    return null
  }
  const transfers = new ObjectTransfers({ run } as IoRunner, { type: 'memory', name: 'unused' }, 1)
  const piece = Uint8Array.of(1, 2)
  await transfers.put('k', [piece], 2, true)
  for (const bytes of [piece, await bucket.get('k')]) bytes?.fill(0)
  assert.deepEqual(await bucket.get('k'), Uint8Array.of(1, 2))
  bodies[0].fill(7)
  assert.deepEqual(await bucket.get('k'), Uint8Array.of(7, 7), 'the bucket has made no copy')
})
