/**
 * Goal: with `reserve`, a commit waits for one write, on every kind of caller and through a failover.
 * Method: counts the shard's writes, and cuts off the leader while a refill is in flight.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { type AttachedMetastore, Metastore } from '../../../src/index.ts'
import { clock } from '../../../src/shared/clock.ts'
import { appending } from '../../releases/appending.ts'
import { openStore, TP } from '../threads/actor.ts'
import { leadBy, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const idOf = (store: Metastore | AttachedMetastore, reserve = 10, tp = TP) =>
  store.objectBuilder({ reserve }).objectFor(tp)

for (const isAttached of [false, true]) {
  test(`builders share a stock for each shard${isAttached ? ', attached' : ''}`, async t => {
    await using own = await openStore({ shards: 2, preregistrationTtlMs: 1_000_000 })
    const store = isAttached ? await Metastore.attach(own.store.share()) : own.store
    const writesOf = async (work: () => Promise<unknown>): Promise<number> => {
      const writes = async () =>
        (await own.store.status()).shards.reduce((sum, one) => sum + one.committedSequence, 0)
      const before = await writes()
      await work()
      return (await writes()) - before
    }
    const commit = async (tp: typeof TP) =>
      store.addObjects(appending(tp, 0, await idOf(store, 100, tp)))
    assert.equal(await writesOf(() => Promise.all(PLACES.map(commit))), PLACES.length + 2)
    assert.equal(await writesOf(() => idOf(store)), 0)
    assert.equal(await writesOf(() => store.objectBuilder().objectFor(TP)), 1)
    assert.equal(await writesOf(() => store.objectBuilder({}).objectFor(TP)), 1)
    t.mock.method(clock, 'wallMs', () => Date.now() + 500_001)
    assert.equal(await writesOf(() => idOf(store)), 1)

    for (const options of [{ reserve: 0 }, { reserve: 10_001 }, { reserve: '9' }, { reserv: 1 }]) {
      assert.throws(() => store.objectBuilder(options as object), {
        code: 'INVALID_REQUEST',
        message: /reserve/,
      })
    }
    const builder = store.objectBuilder({ reserve: 10 })
    await store.close()
    await assert.rejects(builder.objectFor(TP), { code: 'CLOSED' })
  })
}

test('ids in stock and a refill in flight survive a failover', async () => {
  const options = { shards: 1, durability: 'os' } as const
  await using cluster = await TestCluster.start(3, options, { hasWires: true })
  await leadBy(cluster.node(1), 1)
  await using attached = await Metastore.attach(cluster.node(3).share())
  const stores = [cluster.node(2), attached]
  const ids = await Promise.all(stores.map(store => idOf(store)))
  cluster.network.slowDown(0, 1)
  const taking = stores.flatMap(store => Array.from({ length: 20 }, () => idOf(store)))
  ids.push(...(await Promise.all(taking)))
  assert.notEqual(cluster.node(2).leaderOf(0)?.nodeId, 1)
  assert.equal(new Set(ids).size, 42)
  for (const [offset, id] of ids.entries()) {
    await stores[0].addObjects(appending(TP, offset, id), { requestId: randomUUID() })
  }
  assert.equal((await attached.getOffsets(TP)).nextOffset, 42)
  cluster.network.heal()
})
