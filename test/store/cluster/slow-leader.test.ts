/**
 * Goal: if the leader's worker or the bucket is slow, callers get OVERLOADED. Only the worker costs
 * the leader its shard. A refused write has done nothing, and an acknowledged one is there later.
 * Method: the leader's worker stops, or the bucket takes very long, while callers do not wait for
 * their answers. Election timeouts are so long that load alone does not reach them.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Metastore, MetastoreError, serveStatusPage } from '../../../src/index.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { FaultyObjectStore } from '../../support/faulty-object-store.ts'
import { until } from '../../support/until.ts'
import { bytes, expectEqualReplicas, leadBy, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'
import { WorkerGate } from './worker-gate.ts'

const ELECTION_TIMEOUT_MS = 2000
const SETTINGS = {
  hasWires: true,
  cluster: { electionTimeoutMs: ELECTION_TIMEOUT_MS, heartbeatIntervalMs: 100 },
}
const [LEADER, FOLLOWER] = [1, 2]
const [PLACE] = PLACES
const VALUE = new Uint8Array(512 * 1024)
/** Together they have more bytes than may be under way. */
const WRITES_MAX = 200
/** A busy machine may need long for all that waits. */
const PATIENT = { timeoutMs: 50_000 }

function isOverloaded({ code, details }: MetastoreError): boolean {
  const { retryAfterMs } = (details ?? {}) as { retryAfterMs?: number }
  return code === 'OVERLOADED' && Number(retryAfterMs) > 0
}

/** Makes puts without waiting for them, and notes the outcome of each. */
class Puts {
  readonly #taken = new Set<string>()
  readonly refusals: MetastoreError[] = []
  readonly #underWay: Promise<void>[] = []

  put(node: Metastore): void {
    const key = `key ${this.#underWay.length}`
    this.#underWay.push(this.#put(node, key))
  }

  async #put(node: Metastore, key: string): Promise<void> {
    try {
      await node.records('k').put(PLACE, key, VALUE, PATIENT)
      this.#taken.add(key)
    } catch (error) {
      assert.ok(error instanceof MetastoreError, String(error))
      this.refusals.push(error)
    }
  }

  /** All refusals must be OVERLOADED, and the node must have exactly the acknowledged rows. */
  async expectSettled(node: Metastore): Promise<void> {
    await Promise.all(this.#underWay)
    const { length } = this.#underWay
    assert.ok(this.refusals.every(isOverloaded), this.refusals.join())
    assert.equal(this.#taken.size + this.refusals.length, length)
    const keys = Array.from({ length }, (_, i) => `key ${i}`)
    const found = await node.records('k').hasMany(PLACE, keys)
    assert.deepEqual(
      keys.filter((_, i) => found[i]),
      keys.filter(key => this.#taken.has(key)),
    )
  }
}

async function termsOf(cluster: TestCluster): Promise<string[]> {
  const statuses = await Promise.all([...cluster.nodes.values()].map(node => node.status()))
  return statuses.map(({ shards: [{ leader, term }] }) => `node ${leader} in term ${term}`)
}

test("a leader's worker that stands still shows as OVERLOADED, until another node leads", {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 }, SETTINGS)
  await cluster.close(LEADER)
  using gate = await WorkerGate.around(() => cluster.open(LEADER))
  const [leader, follower] = [cluster.node(LEADER), cluster.node(FOLLOWER)]
  await leadBy(leader, LEADER)
  await leader.records('k').put(PLACE, 'a', bytes('before'))
  await expectEqualReplicas(cluster.nodes.values())

  gate.close()
  const puts = new Puts()
  for (let i = 0; i < WRITES_MAX; i++) puts.put(leader)
  await until('writes are refused', async () => puts.refusals.length > 0)
  // Also writes that another node forwards.
  await assert.rejects(follower.records('k').put(PLACE, 'b', VALUE), isOverloaded)
  // The next leader gets the writes that wait for the worker, which still stands still.
  await puts.expectSettled(follower)
  assert.notEqual((await follower.status()).shards[0].leader, LEADER)
  const pages = await Promise.all([leader, follower].map(one => serveStatusPage(one, { port: 0 })))
  const [sick, well] = pages.map(({ url }) => `${url}healthz`)
  await until('the probe names the worker', async () => {
    const answer = await fetch(sick)
    return /"state":"sick".*"part":"worker"/.test(await answer.text()) && answer.status === 503
  })
  assert.equal((await fetch(well)).status, 200)
  await leader.records('k').put(PLACE, 'a', bytes('after'))
  assert.deepEqual(await leader.records('k').get(PLACE, 'a'), bytes('after'))

  // Its batches come back at once, and none is applied a second time.
  gate.open()
  await expectEqualReplicas(cluster.nodes.values())
  await puts.expectSettled(leader)
})

test('a slow bucket shows as OVERLOADED, and everybody stays who they are', {
  timeout: 60_000,
}, async () => {
  const bucket = new MemoryObjectStore()
  const slow = new FaultyObjectStore(bucket, () => null, 1500)
  const options = { shards: 1, memtableBytesMax: 65_536, objectStore: slow }
  await using cluster = await TestCluster.start(3, options, SETTINGS)
  const leader = cluster.node(LEADER)
  await leadBy(leader, LEADER)
  await leader.records('k').put(PLACE, 'a', bytes('before'))
  await expectEqualReplicas(cluster.nodes.values())
  const before = await termsOf(cluster)

  slow.plan = () => 'delay'
  const puts = new Puts()
  for (let i = 0; i < WRITES_MAX && puts.refusals.length === 0; i++) {
    puts.put(cluster.node(1 + (i % 3)))
    await sleep(20)
  }
  assert.ok(puts.refusals.length > 0, 'writes are refused')
  await sleep(2 * ELECTION_TIMEOUT_MS)
  for (const node of cluster.nodes.values()) {
    assert.deepEqual(await node.records('k').get(PLACE, 'a'), bytes('before'))
  }
  assert.deepEqual(await termsOf(cluster), before)

  slow.plan = () => null
  for (const node of cluster.nodes.values()) await puts.expectSettled(node)
  await until('writes go on', async () => {
    const put = leader.records('k').put(PLACE, 'a', bytes('after'))
    return await put.then(
      () => true,
      () => false,
    )
  })
  await leader.flush()
  assert.deepEqual(await termsOf(cluster), before)
})
