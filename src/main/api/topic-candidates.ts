/**
 * For the broker, which tries thousands of ids for a new topic; the package does not export this.
 */
import { putU32be, TP_BYTES } from '../../codec/keys.ts'
import { murmur2 } from '../../codec/murmur2.ts'
import { formatUuid, UUID_BYTES, uuidBytes } from '../../codec/uuid.ts'

/** A topic id that is valid until the next one is taken. */
export interface TopicCandidate {
  /** As Router.route() finds it. */
  shardOf(partition: number): number
  topicId(): string
}

/** Yields ids without end, which differ from `random` only in their last four bytes. */
export function* topicCandidates(random: string, shards: number): Generator<TopicCandidate> {
  const tp = new Uint8Array(TP_BYTES)
  tp.set(uuidBytes(random))
  const candidate: TopicCandidate = {
    shardOf: partition => {
      putU32be(tp, UUID_BYTES, partition)
      return murmur2(tp) % shards
    },
    topicId: () => formatUuid(tp),
  }
  for (let end = Number.parseInt(random.slice(-8), 16); ; end = (end + 1) >>> 0) {
    putU32be(tp, UUID_BYTES - 4, end)
    yield candidate
  }
}
