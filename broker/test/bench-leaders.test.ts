/**
 * Goal: the bench begins to load a cluster only when no shard is about to move. Its generators do
 * not follow a leader, so a move would end them with NOT_LEADER_OR_FOLLOWER.
 * Method: each broker leads a shard, but not its own, as after three random elections.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSpreadTopic } from '../bench/brokers/process-cluster.ts'
import { startCluster } from './support/kit.ts'

const SHARDS = [0, 1, 2]

test('the bench waits until the usual leaders have their shards', {
  timeout: 120_000,
}, async () => {
  await using kit = await startCluster()
  const store = kit.cluster.storeOf(1)
  const usual = SHARDS.map(shard => store.preferredLeaderOf(shard))
  // A move that fails, or is taken back at once, only leaves less to wait for.
  await Promise.allSettled(
    SHARDS.map(shard => store.transferLeadership(shard, usual[(shard + 1) % SHARDS.length])),
  )
  await createSpreadTopic(kit.cluster.addresses[0], 'spread', 16)
  const leaders = SHARDS.map(shard => kit.cluster.storeOf(usual[shard]).leaderOf(shard)?.nodeId)
  assert.deepEqual(leaders, usual)
})
