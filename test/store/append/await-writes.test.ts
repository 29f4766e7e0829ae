/**
 * Goal: with `awaitWrites: false` a fetch passes its thread's writes in flight, and still sees all
 * that were acknowledged. By default it keeps its place among them.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemberReads } from '../../../src/main/cluster/member-reads.ts'
import { steadyCluster } from '../callers.ts'
import { openStore, TP } from '../threads/actor.ts'
import { append, basesOf, newRequest } from './calls.ts'

const FROM_START = [{ topicPartition: TP, offset: 0 }]
const PASSING = { awaitWrites: false }

for (const readPath of ['auto', 'worker'] as const) {
  test(`only a fetch that asks for it passes an append, with readPath ${readPath}`, async () => {
    await using own = await openStore({ readPath })
    const { store } = own
    await append(store, {})
    const appending = store.append(await newRequest(store, {}))
    const fetches = [store.planFetch(FROM_START, PASSING), store.planFetch(FROM_START)]
    assert.deepEqual((await Promise.all(fetches)).flatMap(basesOf), [[0], [0, 1]])
    await appending
  })
}

test('a follower serves a passing fetch between two appends from its own replica', async t => {
  await using cluster = await steadyCluster(3, false)
  const follower = cluster.node(2)
  const requests = [await newRequest(follower, {}), await newRequest(follower, {})]
  const forwarded = t.mock.method(MemberReads.prototype, 'forward').mock
  await append(cluster.node(1), {})
  const [, plans] = await Promise.all([
    follower.append(requests[0]),
    follower.planFetch(FROM_START, PASSING),
    follower.append(requests[1]),
  ])
  assert.deepEqual([basesOf(plans)[0][0], forwarded.callCount()], [0, 0])
})
