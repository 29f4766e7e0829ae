/**
 * Goal: idle shards cost no request without keepers, and one listing of `cluster/` for all with
 * them; shard 0 also finds a cluster that was restored and retired since its last round.
 * Method: watches over a bucket and a clock of the test's own.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { PROBE_PREFIX, retiredKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { ClusterListing, KeeperWatch } from '../../../src/main/storage/keeper-watch.ts'
import type { IoRunner } from '../../../src/main/threads/io-pool.ts'
import type { Keeper } from '../../../src/shared/bucket/garbage-tasks.ts'
import { clock } from '../../../src/shared/clock.ts'

const INTERVAL_MS = 600_000
const ID = '07070707-0707-4707-8707-070707070707'
const CHECKPOINT = { key: `cluster/${ID}/checkpoint/daily.json`, modifiedAt: 1 }
const CLUSTER = { key: `cluster/${ID}/cluster.json`, modifiedAt: 1 }

class Node {
  listed: Keeper[] = [CLUSTER, CHECKPOINT]
  requests = 0
  #now = 0
  readonly #watches: KeeperWatch[]

  constructor(t: TestContext, keepers: Keeper[]) {
    t.mock.method(clock, 'monotonicMs', () => this.#now)
    const run = async (): Promise<Keeper[]> => {
      this.requests++
      return this.listed
    }
    const io = { run } as IoRunner
    const options = { garbageIntervalMs: INTERVAL_MS }
    const context = { io, options, clusterListing: new ClusterListing(io, INTERVAL_MS) }
    this.#watches = Array.from({ length: 64 }, (_, i) => new KeeperWatch(context, i === 0))
    for (const watch of this.#watches) watch.set(keepers)
  }

  /** @returns how many shards need a round */
  async turn(): Promise<number> {
    this.#now += INTERVAL_MS
    const looks = this.#watches.map(watch => watch.wantsLook && watch.look())
    return (await Promise.all(looks)).filter(Boolean).length
  }
}

test('without keepers, a node lists once an hour, and so finds a retired drill or a probe', async t => {
  const node = new Node(t, [])
  for (let turn = 0; turn < 11; turn++) assert.equal(await node.turn(), 0)
  assert.equal(node.requests, 1)
  node.listed = [CLUSTER, { key: retiredKey(ID), modifiedAt: 2 }]
  assert.equal(await node.turn(), 1)
  node.listed = [CLUSTER, { key: `${PROBE_PREFIX}left`, modifiedAt: 2 }]
  assert.equal(await node.turn(), 1)
})

test('shards share one listing, which also shows a checkpoint that was made again', async t => {
  const node = new Node(t, [CHECKPOINT])
  assert.deepEqual([await node.turn(), await node.turn(), node.requests], [0, 0, 2])
  node.listed = [CLUSTER, { ...CHECKPOINT, modifiedAt: 2 }]
  assert.equal(await node.turn(), 64)
})
