/** Chooses the id of a new topic. The id decides which shard has each partition. */
import { randomUUID } from 'node:crypto'
import { shardsOfTopic } from 'waymark/internal'

const CANDIDATES_MAX = 64
/** Limits the partitions that are hashed for one topic. Many partitions spread well by chance. */
const HASHES_MAX = 16_384

/**
 * The one of some random ids that spreads the partitions most evenly over the shards.
 * @param topicCount the topics so far: among equals, first partitions go to the shards in turn
 */
export function newTopicId(shardCount: number, partitions: number, topicCount: number): string {
  const candidates = Math.min(CANDIDATES_MAX, Math.floor(HASHES_MAX / partitions))
  if (shardCount === 1 || candidates < 2) return randomUUID()
  const each = Math.floor(partitions / shardCount)
  const leastSquares = shardCount * each ** 2 + (partitions % shardCount) * (2 * each + 1)
  let best = { topicId: '', cost: Number.POSITIVE_INFINITY }
  for (let i = 0; i < candidates && best.cost > 0; i++) {
    const topicId = randomUUID()
    const counts = new Uint32Array(shardCount)
    const shards = shardsOfTopic(topicId, partitions, shardCount)
    for (const shard of shards) counts[shard]++
    const squares = counts.reduce((sum, count) => sum + count ** 2, 0)
    const isInTurn = shards[0] === topicCount % shardCount
    const cost = squares - leastSquares + (isInTurn ? 0 : 0.5)
    if (cost < best.cost) best = { topicId, cost }
  }
  return best.topicId
}
