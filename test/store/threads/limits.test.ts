/**
 * Goal: the limits on waiting writes and memory hold for all threads together, and writes keep
 * their order when they have to wait. When the store ends, every call of every thread ends.
 * Method: stops the worker or the bucket, and writes until the store refuses.
 * @slow
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { Metastore, MetastoreError } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { TABLE_PUTS, TestBucket } from '../../support/test-bucket.ts'
import { until } from '../../support/until.ts'
import { WorkerGate } from '../cluster/worker-gate.ts'
import { Actor, openStore, outcomeOf, TP, text } from './actor.ts'

async function openGated() {
  let own!: Awaited<ReturnType<typeof openStore>>
  const gate = await WorkerGate.around(async () => {
    own = await openStore()
  })
  return { own, gate }
}

test('all threads together have no more under way than one, and each has a little', async () => {
  const gated = await openGated()
  await using own = gated.own
  using gate = gated.gate
  await using first = await Actor.attach(own.store)
  await using second = await Actor.attach(own.store)
  await using third = await Actor.attach(own.store)
  const actors = [first, second, third]
  gate.close()
  const taken = []
  for (const actor of actors) {
    const count = actor.run(async ({ rows, tp, kept }) => {
      let refused = 0
      const put = () => rows.put(tp, 'a', Buffer.alloc(100_000)).catch(() => refused++)
      kept.puts = Promise.all(Array.from({ length: 200 }, put))
      await new Promise(setImmediate)
      return 200 - refused
    })
    taken.push(await count)
  }
  // 16 MiB, and then 256 KiB for each further thread.
  assert.deepEqual(taken, [168, 3, 3])
  await actors[0][Symbol.asyncDispose]()
  gate.open()
  for (const actor of actors.slice(1)) await actor.run(async ({ kept }) => void (await kept.puts))
  await until('the room of the terminated thread is free', () =>
    actors[1].run(async ({ rows, tp }) => {
      const puts = Array.from({ length: 50 }, () => rows.put(tp, 'a', Buffer.alloc(100_000)))
      return (await Promise.allSettled(puts)).every(({ status }) => status === 'fulfilled')
    }),
  )
})

test('while the bucket hangs, writes are refused or wait, and keep their order', async () => {
  const bucket = new TestBucket()
  await using own = await openStore({ objectStore: bucket, memtableBytesMax: 65_536 })
  await using actor = await Actor.attach(own.store)
  await using other = await Metastore.attach(own.store.share())
  bucket.hold(TABLE_PUTS)
  // Each write expects the one before it, and each read must see just that one.
  const chain = actor.run(async ({ rows, tp, text }) => {
    const numbered = (i: number) => (i < 0 ? null : Buffer.from(`${i}`))
    const calls = Array.from({ length: 150 }, (_, i) => {
      const puts = [numbered(i), Buffer.alloc(100_000)].map((value, key) => ({
        ...{ type: 'put' as const, key: `${key}`, value: value as Buffer },
      }))
      const expect = [{ key: '0', value: numbered(i - 1) }]
      const write = rows.batch(tp, puts, { expect, overload: 'wait', timeoutMs: 120_000 })
      return Promise.all([write, rows.get(tp, '0').then(text)])
    })
    return (await Promise.all(calls)).map(([, seen]) => Number(seen))
  })
  const [shard] = engineOf(own.store).shards
  await until('writes wait for room', async () => shard.tenure?.waiting.isEmpty === false)
  const refused = other.records('k').put(TP, 'b', Buffer.from('1'))
  await assert.rejects(refused, { code: 'OVERLOADED' })
  assert.ok(shard.memtables.newestFirst.length <= 5)
  bucket.heal()
  assert.deepEqual(await chain, [...Array(150).keys()])
})

test('a write that is given up before it has left its thread is never applied', async () => {
  const gated = await openGated()
  await using own = gated.own
  using gate = gated.gate
  await using attached = await Metastore.attach(own.store.share())
  const rows = attached.records('k')
  const [shard] = engineOf(own.store).shards
  gate.close()
  const first = rows.put(TP, 'a', Buffer.from('1'))
  // The gate closes and opens: later writes wait until the first is settled.
  shard.tenure?.beginHandOver()
  shard.tenure?.endHandOver()
  const stop = new AbortController()
  const second = rows.put(TP, 'b', Buffer.from('2'), { signal: stop.signal })
  const third = rows.put(TP, 'a', Buffer.from('3'))
  stop.abort()
  await assert.rejects(second, { name: 'AbortError' })
  gate.open()
  await Promise.all([first, third])
  assert.deepEqual((await rows.getMany(TP, ['a', 'b'])).map(text), ['3', ''])
})

test('close() under load: each write is acknowledged and kept, or CLOSED and absent', async () => {
  await using own = await openStore({ durability: 'fsync' })
  await using actor = await Actor.attach(own.store)
  const writing = actor.run(async ({ store, rows, tp }) => {
    const outcomes: string[] = []
    let next = 0
    const write = async () => {
      // The store may end while each writer has a write under way, so they go on after a doubt.
      for (let outcome = 'ok'; ['ok', 'INDETERMINATE'].includes(outcome); ) {
        const i = next++
        outcome = await rows.put(tp, `${i}`, Buffer.from('v')).then(
          () => 'ok',
          error => error.code,
        )
        outcomes[i] = outcome
      }
    }
    await Promise.all(Array.from({ length: 64 }, write))
    return { outcomes, closed: await store.closed }
  })
  await until('it writes', async () => (await own.rows.get(TP, '500')) !== undefined)
  await own.store.close()
  const { outcomes, closed } = await writing
  assert.equal(closed, undefined)
  await using store = await Metastore.open(own.options)
  const keys = outcomes.map((_, i) => `${i}`)
  for (const [i, isThere] of (await store.records('k').hasMany(TP, keys)).entries()) {
    assert.ok([isThere ? 'ok' : 'CLOSED', 'INDETERMINATE'].includes(outcomes[i]), outcomes[i])
  }
  const count = (code: string) => outcomes.filter(outcome => outcome === code).length
  assert.equal(count('CLOSED'), 64)
  assert.ok(count('INDETERMINATE') <= 64)
})

test('a failure ends the calls under way, watches and later calls', async () => {
  const gated = await openGated()
  await using own = gated.own
  using gate = gated.gate
  await using attached = await Metastore.attach(own.store.share())
  const rows = attached.records('k')
  const watch = rows.watch(TP)
  gate.close()
  const calls = [rows.put(TP, 'a', Buffer.from('1')), rows.get(TP, 'a'), watch.next()].map(
    outcomeOf,
  )
  const engine = engineOf(own.store) as unknown as { fail(error: Error): void }
  engine.fail(new MetastoreError('UNAVAILABLE', 'the disk has gone'))
  assert.throws(() => rows.getSync(TP, 'a'), { code: 'UNAVAILABLE', message: 'the disk has gone' })
  assert.deepEqual(await Promise.all(calls), ['INDETERMINATE', 'UNAVAILABLE', 'UNAVAILABLE'])
  assert.equal((await attached.closed)?.message, 'the disk has gone')
})

test('close() of an attachment waits for its calls, and the store goes on', async () => {
  await using own = await openStore({ durability: 'fsync' })
  const attached = await Metastore.attach(own.store.share())
  const put = outcomeOf(attached.records('k').put(TP, 'a', Buffer.from('1')))
  await attached.close()
  assert.deepEqual([await put, await attached.closed], ['ok', undefined])
  assert.equal(text(await own.rows.get(TP, 'a')), '1')
})

test('calls end when the thread that owns the store is terminated', async () => {
  const dataDir = await temporaryDirectory()
  const code = `
    const { parentPort, workerData } = require('node:worker_threads')
    import('${new URL('../../../src/index.js', import.meta.url)}').then(async ({ Metastore }) => {
      const store = await Metastore.open({ dataDir: workerData, objectStore: 'memory:owner' })
      parentPort.on('message', () => { for (;;); }).postMessage(store.share())
    })`
  const owner = new Worker(code, { eval: true, workerData: dataDir })
  const attached = await Metastore.attach((await once(owner, 'message'))[0])
  await attached.records('k').put(TP, 'a', Buffer.from('1'))
  owner.postMessage('hang')
  const watched = attached.closed
  const writes = (async () => {
    for (;;) await attached.records('k').put(TP, 'a', Buffer.from('2'))
  })()
  const outcome = outcomeOf(writes)
  await owner.terminate()
  assert.match(await outcome, /INDETERMINATE|UNAVAILABLE/)
  assert.match(`${(await watched)?.message}`, /the thread that owns the metastore has ended/)
  await rm(dataDir, { recursive: true })
})
