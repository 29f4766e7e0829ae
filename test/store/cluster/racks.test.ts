/**
 * Goal: members with racks spread the voters of each shard, and outlast the loss of a rack. A
 * caller can follow a replica.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../support/until.ts'
import { bytes, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const TIMEOUT = { timeout: 180_000 }
const IDS = [1, 2, 3, 4, 5, 6]
/** Numbered rack by rack: the first voters of each shard have two in one rack. */
const RACKS = ['a', 'a', 'b', 'b', 'c', 'c']
const SHARDS = 3

async function votersOf(cluster: TestCluster): Promise<number[][]> {
  const statuses = await Promise.all(IDS.map(id => cluster.node(id).status()))
  return Array.from({ length: SHARDS }, (_, shard) =>
    IDS.filter(id => ['leader', 'follower'].includes(statuses[id - 1].shards[shard].role)),
  )
}

async function writeEverywhere(cluster: TestCluster, nodeId: number): Promise<void> {
  const node = cluster.node(nodeId)
  const places = Array.from({ length: 32 }, (_, partition) => ({ ...PLACES[0], partition }))
  assert.equal(new Set(places.map(place => node.shardOf(place))).size, SHARDS)
  await until('all shards take writes', async () => {
    const writes = places.map(place => node.records('racks').put(place, 'key', bytes('value')))
    return (await Promise.allSettled(writes)).every(({ status }) => status === 'fulfilled')
  })
}

test('six members get racks one by one, and then outlast each rack', TIMEOUT, async () => {
  const racks: string[] = RACKS.with(5, '')
  const settings = { racks, cluster: { electionTimeoutMs: 600 } }
  await using cluster = await TestCluster.start(6, { shards: SHARDS, durability: 'os' }, settings)
  const leaders = (): number[] => [0, 1, 2].map(shard => cluster.node(1).preferredLeaderOf(shard))
  await writeEverywhere(cluster, 1)
  assert.deepEqual(await votersOf(cluster), [
    [1, 2, 3],
    [2, 3, 4],
    [3, 4, 5],
  ])
  assert.deepEqual(leaders(), [1, 2, 3])

  await cluster.close(6)
  racks[5] = 'c'
  await cluster.open(6)
  const spread = [
    [1, 3, 5],
    [2, 4, 6],
    [1, 3, 5],
  ]
  await until('the voters are spread', async () => {
    return JSON.stringify(await votersOf(cluster)) === JSON.stringify(spread)
  })
  // Resolves after the change that the members have begun by themselves.
  await cluster.node(1).changeMembers({})
  assert.deepEqual(leaders(), [1, 2, 3])

  for (const [lost, witness] of [
    [[1, 2], 3],
    [[3, 4], 5],
    [[5, 6], 1],
  ] as const) {
    for (const id of lost) await cluster.node(id).close({ abrupt: true })
    await writeEverywhere(cluster, witness)
    await cluster.open(lost[0])
    const restarted = cluster.node(lost[0])
    assert.deepEqual(
      restarted.members().map(({ rack }) => rack),
      RACKS,
    )
    assert.deepEqual(restarted.preferredVotersOf(2), [3, 5, 1])
    await cluster.open(lost[1])
  }
})

test('a caller follows a replica, and learns when it is cut off', TIMEOUT, async () => {
  const settings = { hasWires: true, cluster: { electionTimeoutMs: 600 } }
  await using cluster = await TestCluster.start(3, { shards: 1, durability: 'os' }, settings)
  const [first, second] = [cluster.node(1), cluster.node(2)]
  const put = (value: string) => first.records('racks').put(PLACES[0], 'key', bytes(value))
  const seen = () => String(Buffer.from(second.records('racks').getSync(PLACES[0], 'key') ?? []))
  await put('one')
  await second.catchUp(0, { timeoutMs: 60_000 })
  assert.equal(seen(), 'one')
  const sequence = await second.waitForSequence(0, 0)
  const waiting = second.waitForSequence(0, sequence + 1)
  await put('two')
  assert.ok((await waiting) > sequence)
  await second.catchUp(0, { timeoutMs: 60_000 })
  assert.equal(seen(), 'two')
  const never = 2 ** 40
  await assert.rejects(second.waitForSequence(0, never, { timeoutMs: 1 }), { code: 'UNAVAILABLE' })
  await assert.rejects(second.waitForSequence(1, 0), { code: 'INVALID_REQUEST' })

  await until('node 1 leads, and node 2 is in sync', () => first.isInSync(0, 2))
  assert.deepEqual([await second.isInSync(0, 1), await first.isInSync(0, 4)], [false, false])
  assert.deepEqual(await first.replicaNoteOf(0, 2), new Uint8Array(0))
  second.setReplicaNote(0, Uint8Array.of(7, 8))
  assert.throws(() => second.setReplicaNote(0, new Uint8Array(1025)), { code: 'INVALID_REQUEST' })
  assert.deepEqual(await first.replicaNoteOf(0, 2), Uint8Array.of(7, 8))
  assert.equal(await second.replicaNoteOf(0, 1), undefined)
  cluster.network.cutOff(2)
  await assert.rejects(second.catchUp(0), { code: 'UNAVAILABLE' })
  assert.equal(await first.isInSync(0, 2), false)
  const closed = assert.rejects(second.waitForSequence(0, never), { code: 'CLOSED' })
  await cluster.close(2)
  await closed
})
