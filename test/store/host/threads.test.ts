/**
 * Goal: no failure of a thread becomes an exception of the host, the pool works again when threads
 * can start, and the host's preloaded modules stay out of the threads.
 * Method: pools whose threads the test refuses or ends; programs in processes of their own.
 * @slow
 */
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import threads, { type Worker } from 'node:worker_threads'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { Metastore, ReadReplica } from '../../../src/index.ts'
import { IoPool, tasksAtOnce } from '../../../src/main/threads/io-pool.ts'
import { threadOptions } from '../../../src/main/threads/thread-options.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { clock } from '../../../src/shared/clock.ts'
import { REAL_CLOCK } from '../../support/mock-clock.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'
import { runHost } from './host-process.ts'

/** A pool, the threads that it has started, and what the system says to the next one. */
function newPool(context: TestContext, store = new MemoryObjectStore()) {
  const system = { refusal: '', refused: 0, started: [] as Worker[] }
  const Real = threads.Worker
  threads.Worker = class extends Real {
    constructor(...args: ConstructorParameters<typeof Real>) {
      if (system.refusal !== '') {
        system.refused++
        throw Object.assign(new Error(`refused: ${system.refusal}`), { code: system.refusal })
      }
      super(...args)
      system.started.push(this)
    }
  }
  // The tests count the requests that hang, so none is repeated.
  const pool = new IoPool({ type: 'object', store }, { min: 1, max: 2 }, false)
  context.after(() => {
    threads.Worker = Real
    return pool.close()
  })
  return { pool, system, read: () => pool.run({ type: 'readTail', key: 'absent' }) }
}

describe('I/O threads', () => {
  test('one starts before the first task, if asked, and then serves it', async context => {
    const { pool, system, read } = newPool(context)
    pool.startThread()
    assert.equal(system.started.length, 1)
    assert.deepEqual([await read(), system.started.length], [null, 1])
  })

  test('a replica and a restore ask for one at once, and a usual open does not', async context => {
    const { mock } = context.mock.method(IoPool.prototype, 'startThread')
    const objectStore = new MemoryObjectStore()
    const options = async () => ({ objectStore, dataDir: await temporaryDirectory() })
    const store = await Metastore.open({ ...(await options()), shards: 1 })
    const { clusterId } = store
    await store.close()
    assert.equal(mock.callCount(), 0)
    await (await ReadReplica.open({ ...(await options()), clusterId })).close()
    assert.equal(mock.callCount(), 1)
    const from = { clusterId, at: 'latest' } as const
    await (await Metastore.restore({ ...(await options()), from })).close()
    assert.equal(mock.callCount(), 2)
  })

  test('tasks wait while the system has no thread left', async context => {
    const { system, read } = newPool(context)
    system.refusal = 'ERR_WORKER_INIT_FAILED'
    const reads = [read(), read(), read()]
    await until(() => system.refused >= 2)
    system.refusal = ''
    assert.deepEqual(await Promise.all(reads), [null, null, null])
  })

  test('tasks do not wait for ever, and later ones work', async context => {
    const { system, read } = newPool(context)
    system.refusal = 'ERR_WORKER_INIT_FAILED'
    const waiting = read()
    context.mock.method(clock, 'monotonicMs', () => REAL_CLOCK.monotonicMs() + 60_000)
    await assert.rejects(waiting, { code: 'UNAVAILABLE', message: /no I\/O thread.*INIT_FAILED/ })
    system.refusal = ''
    assert.equal(await read(), null)
  })

  test('a reason that will not pass is told at once', async context => {
    const { system, read } = newPool(context)
    system.refusal = 'ERR_ACCESS_DENIED'
    await assert.rejects(read(), { code: 'UNAVAILABLE', details: { isRefusal: true } })
    assert.equal(system.refused, 1)
  })

  test('one thread does all the work while no second one starts', async context => {
    const { pool, system, read } = newPool(context)
    await read()
    system.refusal = 'ERR_WORKER_INIT_FAILED'
    assert.deepEqual(await Promise.all(Array.from({ length: 40 }, read)), Array(40).fill(null))
    assert.equal(pool.threadCount, 1)
  })

  test('a thread that dies fails its own tasks, and is replaced', async context => {
    const store = new MemoryObjectStore()
    const { system, read } = newPool(context, store)
    const get = context.mock.method(store, 'get', () => new Promise<never>(() => {}))
    const lost = assert.rejects(read(), { name: 'MetastoreError', code: 'UNAVAILABLE' })
    await until(() => get.mock.callCount() === 1)
    await system.started[0].terminate()
    await lost
    get.mock.restore()
    assert.equal(await read(), null)
    system.started[1].emit('error', new Error('of an idle thread'))
    assert.equal(await read(), null)
  })

  test('tasks that wait for a place go on when the thread that held it dies', async context => {
    const store = new MemoryObjectStore()
    const { system, read } = newPool(context, store)
    // The first thread is ready before the second, so it gets some of the tasks that hang.
    await read()
    await Promise.all([read(), read()])
    const get = context.mock.method(store, 'get', () => new Promise<never>(() => {}))
    const places = tasksAtOnce({ type: 'object', store }, 2)
    // close() ends the tasks of the other thread.
    for (let i = 0; i < places; i++) read().catch(() => {})
    await until(() => get.mock.callCount() === places)
    get.mock.restore()
    const waiting = read()
    system.refusal = 'ERR_WORKER_INIT_FAILED'
    await system.started[0].terminate()
    assert.equal(await waiting, null)
  })

  test('a thread in which a module may have failed to load is replaced', async context => {
    const store = new MemoryObjectStore()
    const { system, read } = newPool(context, store)
    const failure = new MetastoreError('INVALID_REQUEST', "Cannot find package 'a'")
    context.mock.method(store, 'get', () => Promise.reject(failure), { times: 1 })
    await assert.rejects(read(), { message: failure.message })
    assert.equal(await read(), null)
    assert.equal(system.started.length, 2)
    await until(() => system.started[0].threadId === -1)
  })

  test('a host without descriptors lives, and its calls succeed', async () => {
    await runHost(`
      const store = await open({ ioThreads: { min: 1, max: 3 } })
      const ids = await store.preregisterObjects(tp, 6)
      let failures = 0
      process.on('worker', thread => thread.once('exit', () => failures++))
      const giveBack = hoard()
      const puts = Promise.all(ids.map(id => store.objects.put(id, Buffer.from('x'))))
      await until(() => failures >= 2)
      giveBack()
      await puts
      await store.flush()
      await store.close()`)
  })
})

test('open() rejects when a shard worker cannot start, and leaves no thread', async () => {
  await runHost(`
    const { default: threads } = await import('node:worker_threads')
    const [Real, started] = [threads.Worker, []]
    threads.Worker = class extends Real {
      constructor(file, options) {
        if (options.name === 'waymark-shard-1') throw new Error('EAGAIN')
        started.push(super(file, options))
      }
    }
    ;(await import('node:module')).syncBuiltinESMExports()
    const failure = { code: 'UNAVAILABLE', message: /shard worker 1 failed: EAGAIN/ }
    await assert.rejects(open({ shards: 2, workers: 2 }), failure)
    assert.deepEqual(new Set(started.map(thread => thread.threadId)), new Set([-1]))`)
})

test('a store on a directory opens with two threads, and a refused open() leaves none', async () => {
  await runHost(`
    const started = []
    process.on('worker', thread => started.push(thread))
    const store = await open()
    assert.equal(started.length, 2)
    // A shard worker has been started by the time that the lock refuses it.
    await assert.rejects(open(), { code: 'CONFLICT' })
    assert.deepEqual(started.slice(2).map(thread => thread.threadId), [-1])
    await store.close()`)
})

describe('preloaded modules', () => {
  const USE = `
    const store = await open()
    await store.records('notes').put(tp, 'a', Buffer.from('x'))
    await store.flush()
    await store.close()
    console.log(fs.existsSync('ran in a thread'))`
  const NOTE = `if (!require('node:worker_threads').isMainThread) {
    require('node:fs').writeFileSync('ran in a thread', '')
  }`
  // process.chdir() throws in a thread.
  const files = { 'a b.cjs': "process.chdir('.')", 'c.mjs': "process.chdir('.')" }

  test('do not run in the threads', async () => {
    const nodeArgs = ['-r', './a b.cjs', '--import=./c.mjs', '--max-old-space-size=500', '-C', 'a']
    const env = { NODE_OPTIONS: '--title=host --require "./a b.cjs" --enable-source-maps' }
    assert.equal(await runHost(USE, { nodeArgs, env, files }), 'false')
  })

  test("but for the hook of Yarn's Plug'n'Play", async () => {
    const env = { NODE_OPTIONS: '--require ./.pnp.cjs --import ./c.mjs' }
    assert.equal(await runHost(USE, { env, files: { ...files, '.pnp.cjs': NOTE } }), 'true')
  })

  test('or when the host asks for it', async () => {
    const env = { NODE_OPTIONS: '--require ./note.cjs', WAYMARK_THREAD_PRELOADS: '1' }
    assert.equal(await runHost(USE, { env, files: { 'note.cjs': NOTE } }), 'true')
  })

  test('permissions and the environment go on; without preloads all is inherited', () => {
    const kept = ['--permission', '--allow-fs-read', '/a b', '--allow-worker']
    const env = { NODE_V8_COVERAGE: 'c', NODE_OPTIONS: '--experimental_loader="x \\" y"' }
    assert.deepEqual(threadOptions([...kept, '--expose-gc'], env), {
      execArgv: kept,
      env: { NODE_V8_COVERAGE: 'c' },
    })
    assert.deepEqual(threadOptions(kept, { NODE_OPTIONS: '-r /app/.pnp.cjs' }), {})
  })
})
