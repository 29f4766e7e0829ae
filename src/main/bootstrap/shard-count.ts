/** The number of shards is set when a cluster is created. A split makes a cluster with more. */
import { invalidRequest } from '../../codec/errors.ts'

/** Where messages send a user who needs more shards. */
export const MORE_SHARDS = 'see "Move to a cluster with more shards" in docs/run/cluster.md'

/**
 * @param wanted the option `shards`; undefined accepts any number
 * @param holder says what has the shards, as in 'the dump has'
 * @throws INVALID_REQUEST with the remedies, if the numbers differ
 */
export function expectShardCount(wanted: number | undefined, count: number, holder: string): void {
  if (wanted === undefined || wanted === count) return
  throw invalidRequest(
    `shards is ${wanted}; ${holder} ${count}, and only a split changes that number. ` +
      `Set shards to ${count} or remove it, or ${MORE_SHARDS}`,
  )
}
