/** The rest of a lookup that has to wait. Only such a call gets a timer or a listener. */
import type { ReadOptions } from '../../api.ts'
import type { ArgumentsOf, ResultOf } from '../../shared/reads/index.ts'
import type { LookupName } from '../shard/lookup-source.ts'
import type { Miss } from '../shard/miss.ts'
import { within } from '../threads/call-limits.ts'
import { readLimitsOf } from './read-options.ts'
import type { ApiShard } from './router.ts'

/**
 * @param miss of the search in this turn; undefined if the replica was not known to be current
 * @param options that were checked
 */
export function awaitLookup<N extends LookupName>(
  shard: ApiShard,
  miss: Miss | undefined,
  name: N,
  args: ArgumentsOf<N>,
  sequence: number | undefined,
  options: ReadOptions | undefined,
): Promise<ResultOf<N>> {
  const limits = readLimitsOf(options)
  const consistency = options?.consistency
  const answer =
    miss === undefined
      ? shard.read(name, args, sequence, consistency, limits)
      : shard.local.here.resume(miss, name, args, sequence, consistency, limits)
  return within(limits, answer)
}
