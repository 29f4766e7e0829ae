/**
 * Chooses the id of a new topic. The id decides for ever which shard has each partition, also each
 * one that is added later.
 */
import { randomUUID } from 'node:crypto'
import { type TopicCandidate, topicCandidates } from 'waymark/internal'

/** Limits the partitions that are hashed for one topic. Many partitions spread well by chance. */
const HASHES_MAX = 16_384
/** The id shall also spread a topic that grows to 1, 2, ... so many partitions for each shard. */
const ROUNDS_AHEAD = 4
/** Weights of a cost: the present spread counts most, then the turn, then the later spreads. */
const NOW = 2 ** 31
const TURN = 2 ** 30

/**
 * The one of many random ids that spreads the partitions most evenly over the shards. Among equals
 * it stays most even when the topic doubles, or grows to a small multiple of the shards.
 * @param topicCount the topics so far: among equals, first partitions go to the shards in turn
 */
export function newTopicId(shardCount: number, partitions: number, topicCount: number): string {
  if (shardCount === 1 || 2 * partitions > HASHES_MAX) return randomUUID()
  const rounds = Array.from({ length: ROUNDS_AHEAD }, (_, i) => (i + 1) * shardCount)
  const sizes = [...new Set([partitions, 2 * partitions, ...rounds])]
    .filter(size => size >= partitions)
    .sort((a, b) => a - b)
  /** By shard: the partitions of the candidate that is being judged. */
  const counts = new Uint32Array(shardCount)
  let best = { topicId: '', cost: Number.POSITIVE_INFINITY }
  let hashes = 0
  /** Stops hashing as soon as the candidate cannot be the best one. */
  const judge = (candidate: TopicCandidate): void => {
    const first = candidate.shardOf(0)
    hashes++
    let cost = first === topicCount % shardCount ? 0 : TURN
    if (cost >= best.cost) return
    counts.fill(0)
    counts[first] = 1
    let squares = 1
    let partition = 1
    for (const size of sizes) {
      hashes += size - partition
      for (; partition < size; partition++)
        squares += 2 * counts[candidate.shardOf(partition)]++ + 1
      cost += (squares - leastSquares(size, shardCount)) * (size === partitions ? NOW : 1)
      if (cost >= best.cost) return
    }
    best = { topicId: candidate.topicId(), cost }
  }
  for (const candidate of topicCandidates(randomUUID(), shardCount)) {
    judge(candidate)
    if (best.cost === 0 || hashes >= HASHES_MAX) break
  }
  return best.topicId
}

/** The sum of the squared counts of the shards, when the partitions are spread evenly. */
function leastSquares(partitions: number, shardCount: number): number {
  const each = Math.floor(partitions / shardCount)
  return shardCount * each ** 2 + (partitions % shardCount) * (2 * each + 1)
}
