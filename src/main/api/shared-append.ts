/** An append() whose shared object has batches of several shards. */
import type { AppendBatch, AppendRequest, AppendResult } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { overShards } from './shard-outcomes.ts'

/**
 * Sends all parts before it returns, so that they keep their place among the caller's writes.
 * @param parts by shard, the indexes of its batches
 * @param appendPart has limits of its own, so that a silent shard hides no other shard's results
 */
export async function appendInParts(
  { objectId, sizeBytes, footerPosition = sizeBytes, batches }: AppendRequest,
  parts: ReadonlyMap<number, readonly number[]>,
  appendPart: (part: AppendRequest) => Promise<AppendResult[]>,
): Promise<AppendResult[]> {
  const results = new Array<AppendResult>(batches.length)
  let abortedCount = 0
  const send = (own: AppendBatch[]): Promise<AppendResult[]> =>
    appendPart({ objectId, sizeBytes, footerPosition, batches: own }).catch((cause: unknown) => {
      // A signal's own reason tells the caller that nothing was written, in any shard.
      if (cause instanceof MetastoreError || ++abortedCount === parts.size) throw cause
      throw new MetastoreError('UNAVAILABLE', 'the call ended before this part was sent', { cause })
    })
  const calls = [...parts].map(([shard, indexes]) => {
    return { shard, indexes, result: send(indexes.map(i => batches[i])) }
  })
  for (const [part, own] of (await overShards(calls)).entries()) {
    for (const [i, result] of own.entries()) results[calls[part].indexes[i]] = result
  }
  return results
}
