/**
 * Goal: the pool keeps its threads busy while the bucket takes its time, makes no more tables at
 * once than it has threads, starts tasks by priority, and ends all tasks when it closes.
 * Method: a bucket on this thread that holds what it is asked for until the test lets it go.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, readlinkSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { getPriority } from 'node:os'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { Worker } from 'node:worker_threads'
import type { Priority } from '../../../src/api.ts'
import { KeyBuilder, TP_BYTES } from '../../../src/codec/keys.ts'
import { IoPool, tasksAtOnce } from '../../../src/main/threads/io-pool.ts'
import type { BuiltTable } from '../../../src/shared/bucket/io-tasks.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { clock } from '../../../src/shared/clock.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { MockS3 } from '../../s3/mock-s3.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { TestBucket } from '../../support/test-bucket.ts'
import { until } from '../../support/until.ts'

const THREADS = { min: 1, max: 2 }
/** The tests hold requests, and count them. */
const REPEATS_SLOW = false
const READS = 24
const FLUSHES = 5
const [GETS, PUTS] = [{ method: 'get' }, { method: 'put' }] as const
const SHARD = '33333333-3333-4333-8333-333333333333'

let directory: string
before(async () => {
  directory = await temporaryDirectory()
})
after(() => rm(directory, { recursive: true }))

function read(pool: IoPool): Promise<unknown> {
  return pool.run({ type: 'readTail', key: 'absent' })
}

/** Paths of the files that this process has open. */
function openFiles(): string[] {
  return readdirSync('/proc/self/fd').flatMap(descriptor => {
    try {
      const path = readlinkSync(`/proc/self/fd/${descriptor}`)
      return path.startsWith('/') ? [path] : []
    } catch {
      // It was the one by which this directory was read.
      return []
    }
  })
}

/** A memtable of one row to a table. */
function flush(pool: IoPool, id: number): Promise<BuiltTable[]> {
  const memory = new SharedArrayBuffer(65_536)
  const key = new KeyBuilder().record(new Uint8Array(TP_BYTES), Uint8Array.of(1), Uint8Array.of(id))
  new Memtable(memory).writer.insert(key, 0, key.length, 1, false, key, 0, key.length)
  return pool.run({
    ...{ type: 'flushTables', memory, lastSequence: 1, snapshots: [], cacheDirectory: directory },
    ...{ shard: SHARD, epoch: 1, firstTableId: id, lastTableId: id },
    ...{ compression: 'lz4', createdAt: 1 },
  })
}

test('a thread has many tasks that wait for the bucket, and few that make tables', async () => {
  const bucket = new TestBucket()
  const pool = new IoPool({ type: 'object', store: bucket }, THREADS, REPEATS_SLOW)
  try {
    bucket.hold()
    const reads = Array.from({ length: READS }, () => read(pool))
    await until('all reads are at the bucket', () => bucket.count(GETS) === READS)
    const flushes = Array.from({ length: FLUSHES }, (_, i) => flush(pool, i + 1))
    await until('each thread has a table', () => bucket.count(PUTS) === THREADS.max)
    const late = read(pool)
    await until('a read passes those that wait', () => bucket.count(GETS) === READS + 1)
    assert.equal(bucket.count(PUTS), THREADS.max)
    bucket.heal()
    assert.deepEqual(new Set(await Promise.all([...reads, late])), new Set([null]))
    const built = await Promise.all(flushes)
    assert.deepEqual(
      built.flatMap(tables => tables.map(({ description }) => description.id)),
      [1, 2, 3, 4, 5],
    )
  } finally {
    await pool.close()
  }
})

/** A pool of one thread, whose tasks each wait at the bucket until the test ends them. */
function heldTasks(context: TestContext) {
  const store = new MemoryObjectStore()
  const held = new Map<string, () => void>()
  store.get = key => new Promise(resolve => held.set(key, () => resolve(null)))
  const pool = new IoPool({ type: 'object', store }, { min: 1, max: 1 }, REPEATS_SLOW)
  context.after(() => pool.close())
  const tasks = new Map<string, Promise<unknown>>()
  const start = (priority: Priority, count: number): void => {
    for (let i = 0; i < count; i++) {
      const key = `${priority}/${i}`
      // close() ends the tasks that the test leaves.
      tasks.set(key, pool.run({ type: 'readTail', key, priority }).catch(String))
    }
  }
  const end = async (key: string): Promise<void> => {
    held.get(key)?.()
    held.delete(key)
    assert.equal(await tasks.get(key), null)
  }
  const expectRunning = async (...counts: number[]): Promise<void> => {
    await until('they are at the bucket', () => held.size >= counts[0] + counts[1] + counts[2])
    // Time for a task too many to arrive.
    await sleep(20)
    const countOf = (name: string): number =>
      [...held.keys()].filter(key => key.startsWith(name)).length
    assert.deepEqual(['write', 'read', 'upkeep'].map(countOf), counts)
  }
  return { held, start, end, expectRunning }
}

test('no priority takes all places, and a free place goes to the most urgent task', async context => {
  const { held, start, end, expectRunning } = heldTasks(context)
  start('upkeep', 20)
  await expectRunning(0, 0, 12)
  start('read', 60)
  await expectRunning(0, 24, 12)
  start('write', 25)
  await expectRunning(24, 24, 12)
  await end('write/0')
  await expectRunning(24, 24, 12)
  // Reads wait for no upkeep, and begin in their order.
  for (let i = 0; i < 13; i++) await end(`read/${i}`)
  await expectRunning(24, 24, 12)
  assert.ok(held.has('read/36'))
  for (let i = 0; i < 11; i++) await end(`upkeep/${i}`)
  await expectRunning(24, 24, 1)
  // Upkeep always has one place.
  await end('upkeep/11')
  await expectRunning(24, 24, 1)
  assert.ok(held.has('upkeep/12'))
})

test('a task that fails without an answer gives its place to the next', async () => {
  const pool = new IoPool({ type: 'directory', root: directory }, { min: 1, max: 1 })
  try {
    // The thread throws for one kind, and cannot be sent the other.
    const throwing = { type: 'clearMemory', memory: -1 } as never
    const uncloned = { type: 'read', key: () => {} } as never
    for (const task of [throwing, uncloned]) {
      const failing = Array.from({ length: 5 }, () => pool.run(task).catch(({ code }) => code))
      assert.deepEqual(await Promise.all([...failing, read(pool)]), [
        ...Array(5).fill('UNAVAILABLE'),
        null,
      ])
    }
  } finally {
    await pool.close()
  }
})

test('a thread has two tasks at a time when the bucket is a directory', () => {
  assert.equal(tasksAtOnce({ type: 'directory', root: directory }, 3), 6)
  assert.equal(tasksAtOnce({ type: 'object', store: new MemoryObjectStore() }, 3), 72)
})

test('a read of a small file starts no second thread, and a second table does', async () => {
  const root = join(directory, 'shared')
  const pool = new IoPool({ type: 'directory', root }, THREADS)
  try {
    await pool.run({ type: 'reach', makesDirectory: true })
    const small = (): Promise<unknown> => pool.run({ type: 'read', key: 'absent' })
    await Promise.all([small(), small()])
    await Promise.all([read(pool), small()])
    await Promise.all([small(), read(pool)])
    assert.equal(pool.threadCount, 1)
    await Promise.all([flush(pool, 11), flush(pool, 12)])
    assert.equal(pool.threadCount, 2)
  } finally {
    await pool.close()
  }
})

test('a second thread gets no request until its client has reached the bucket', async context => {
  const s3 = await MockS3.listen()
  const workers: Worker[] = []
  const onThread = (worker: Worker): number => workers.push(worker)
  process.on('worker', onThread)
  const pool = new IoPool({ type: 's3', location: s3.location }, THREADS, REPEATS_SLOW)
  context.after(async () => {
    process.off('worker', onThread)
    await pool.close()
    await s3.close()
  })
  await read(pool)
  assert.equal(s3.calls.length, 1, 'the first thread has no warm-up')
  const held = new Promise<undefined>(resolve => context.after(() => resolve(undefined)))
  s3.quirks.answer = () => held
  const reads = [read(pool), read(pool)]
  await until('the warm-up is at the bucket', () => s3.calls.length === 4)
  assert.ok(s3.calls.some(({ key }) => key.startsWith('cluster/none')))
  reads.push(read(pool))
  const ended = reads.map(task => task.catch(({ code }) => code))
  await until('the third read is at the bucket', () => s3.calls.length === 5)
  // The end of the first thread shows which tasks it had.
  await workers[0].terminate()
  const failures = Promise.race([Promise.all(ended), sleep(10_000, 'waiting', { ref: false })])
  assert.deepEqual(await failures, Array(3).fill('UNAVAILABLE'))
})

test('close() ends tasks that run, wait for a thread or wait for their turn', async () => {
  const bucket = new TestBucket()
  const pool = new IoPool({ type: 'object', store: bucket }, THREADS, REPEATS_SLOW)
  bucket.hold({ ignoresAbort: true })
  const tasks = [
    ...Array.from({ length: 4 * READS }, () => read(pool)),
    ...Array.from({ length: FLUSHES }, (_, i) => flush(pool, i + 1)),
  ]
  const ended = Promise.allSettled(tasks)
  await until('some are at the bucket', () => bucket.count(GETS) >= READS)
  await pool.close()
  for (const outcome of await ended) {
    assert.equal(outcome.status, 'rejected')
    assert.equal((outcome.reason as { code?: string }).code, 'CLOSED')
  }
  await assert.rejects(read(pool), { code: 'CLOSED' })
  bucket.heal()
})

test('close() waits for an idle thread that is ending, and starts no other', async context => {
  // The pool ends an idle thread after 10 s; here at once.
  context.mock.method(clock, 'setInterval', (task: () => void, ms: number) =>
    setInterval(task, ms === 10_000 ? 1 : ms),
  )
  const threads: Worker[] = []
  let ends = 0
  const onThread = (thread: Worker): void => {
    threads.push(thread)
    const terminate = thread.terminate.bind(thread)
    context.after(terminate)
    // The idle thread takes longer to end than the one that close() ends.
    thread.terminate = () => sleep(ends++ === 0 ? 500 : 0).then(terminate)
  }
  process.on('worker', onThread)
  context.after(() => process.off('worker', onThread))

  const bucket = new TestBucket()
  const pool = new IoPool({ type: 'object', store: bucket }, THREADS, REPEATS_SLOW)
  bucket.hold({ ignoresAbort: true })
  const flushes = [flush(pool, 1), flush(pool, 2)]
  await until('two tables are at the bucket', () => bucket.count(PUTS) === 2)
  bucket.heal()
  await Promise.all(flushes)
  await until('the idle thread is told to end', () => ends === 1)
  await pool.close()
  await nextTurn()
  // A thread that has ended has the id -1.
  assert.deepEqual(
    threads.map(({ threadId }) => threadId),
    [-1, -1],
  )
})

test('threads that are ended at any moment leave no file open', {
  skip: process.platform !== 'linux',
}, async () => {
  const root = join(directory, 'bucket')
  const closeAfter = async (delayMs: number): Promise<void> => {
    const pool = new IoPool({ type: 'directory', root }, { min: 2, max: 2 })
    const tasks = [read(pool), flush(pool, 1), read(pool)]
    const ended = Promise.allSettled(tasks)
    await sleep(delayMs)
    await pool.close()
    await ended
  }
  const before = openFiles()
  for (let delayMs = 0; delayMs < 300; delayMs += 20) await closeAfter(delayMs)
  assert.deepEqual(openFiles(), before)
})

test('a thread can be ended while it reads attributes of files', async () => {
  const location = { type: 'directory', root: join(directory, 'attributes') } as const
  await mkdir(location.root)
  const keys: string[] = new Array(2000).fill('a')
  for (let round = 0; round < 3; round++) {
    const pool = new IoPool(location, { min: 1, max: 1 })
    await pool.run({ type: 'create', key: 'a', bytes: Uint8Array.of(1) })
    const sizes = pool.run({ type: 'sizes', keys }).catch(() => undefined)
    await sleep(round * 3)
    await pool.close()
    await sizes
  }
})

test('answers that come during close() cause no error', async () => {
  for (let round = 0; round < 5; round++) {
    const bucket = new TestBucket()
    const pool = new IoPool({ type: 'object', store: bucket }, { min: 1, max: 1 }, REPEATS_SLOW)
    bucket.hold({ ignoresAbort: true })
    const reads = Array.from({ length: 12 }, () => read(pool))
    const ended = Promise.allSettled(reads)
    await until('all are at the bucket', () => bucket.count(GETS) === reads.length)
    // In the very turn of the first answer; an error that nobody handles fails the test.
    const closed = Promise.race(reads).then(() => pool.close())
    bucket.heal()
    await nextTurn()
    // Meanwhile the thread answers, so that all answers are there in the next turn.
    for (const endsAt = performance.now() + 50; performance.now() < endsAt; );
    await closed
    for (const outcome of await ended) {
      if (outcome.status === 'rejected') assert.equal(outcome.reason.code, 'CLOSED')
    }
  }
})

test('I/O threads are nicer than their process, whatever its nice value is', {
  skip: process.platform !== 'linux' && 'only Linux has a priority for each thread',
}, () => {
  const script = `
    import { readdirSync } from 'node:fs'
    import { getPriority, tmpdir } from 'node:os'
    import { IoPool } from '${import.meta.resolve('../../../src/main/threads/io-pool.js')}'
    const pool = new IoPool({ type: 'directory', root: tmpdir() }, { min: 1, max: 1 })
    await pool.run({ type: 'reach', makesDirectory: false })
    console.log(Math.max(...readdirSync('/proc/self/task').map(id => getPriority(Number(id)))))
    await pool.close()`
  const command = ['-n', '8', process.execPath, '--input-type=module', '--eval', script]
  const nicest = Number(execFileSync('nice', command, { timeout: 60_000 }))
  assert.equal(nicest, Math.min(19, getPriority() + 8 + 5))
})
