/**
 * Cuts the batches of an answer down to those that a `read_committed` consumer may see. The broker
 * leaves aborted batches out itself, because the filters of kafkajs and @platformatic/kafka let
 * some of them through.
 */
import type { Walk } from '../../base/in-slices.ts'
import { hold, release } from '../../memory/buffer-pool.ts'
import {
  batchBytesAt,
  lastOffsetAt,
  leaderEpochAt,
  producerIdAt,
} from '../../protocol/record-batch.ts'
import type { AbortedRange } from './aborted-range.ts'
import { markerAt } from './markers.ts'

/**
 * The batches below the range's end that were not aborted. If offsets without such a batch follow
 * them, a marker at the last of these offsets moves the consumer on.
 * @param pieces the log's batches from the one with `offset` on. The caller holds the result
 *   instead of them (buffer-pool.ts)
 */
export function* committedBatches(
  pieces: readonly Uint8Array[],
  offset: number,
  range: AbortedRange,
): Walk<Uint8Array[]> {
  const kept: Uint8Array[] = []
  /** The consumer's offset after the kept batches, and the one after all that were looked at. */
  let [keptUpTo, seenUpTo] = [offset, offset]
  let leaderEpoch = -1
  for (const piece of pieces as readonly Buffer[]) {
    let [from, at] = [0, 0]
    while (at < piece.length && seenUpTo < range.end) {
      const lastOffset = lastOffsetAt(piece, at)
      leaderEpoch = leaderEpochAt(piece, at)
      // A batch beyond the end shows that compaction has left a hole up to there.
      seenUpTo = Math.min(lastOffset + 1, range.end)
      if (lastOffset >= range.end) break
      const next = at + batchBytesAt(piece, at)
      if (range.has(producerIdAt(piece, at), lastOffset)) {
        keep(kept, piece, from, at)
        from = next
      } else keptUpTo = seenUpTo
      at = next
      yield
    }
    keep(kept, piece, from, at)
    release(piece)
  }
  if (keptUpTo < seenUpTo) kept.push(markerAt(seenUpTo - 1, leaderEpoch))
  return kept
}

function keep(kept: Uint8Array[], piece: Buffer, from: number, to: number): void {
  if (from === to) return
  hold(piece)
  kept.push(to - from === piece.length ? piece : piece.subarray(from, to))
}
