/**
 * Gives each shard one turn per interval, for shipping its tail or collecting its garbage. The
 * turns are spread over the interval, because all shards at once would delay calls. Shards 0, 16,
 * 32 and so on share a timer: waking the process is most of what an idle node costs.
 */
import { Loop } from '../base/loop.ts'

const TIMERS_MAX = 16
/** Its multiples, without the whole part, are spread evenly over 0 to 1, however many there are. */
const GOLDEN_RATIO = 0.618034

/**
 * @param intervalMs null: there are no turns
 * @returns the running loops, which the caller closes
 */
export function startShardTurns(
  shards: number,
  intervalMs: number | null,
  onTurn: (shard: number) => void,
  onFailure: (error: unknown) => void,
): Loop[] {
  if (intervalMs === null) return []
  return Array.from({ length: Math.min(shards, TIMERS_MAX) }, (_, first) => {
    const work = (): void => {
      for (let shard = first; shard < shards; shard += TIMERS_MAX) onTurn(shard)
    }
    const loop = new Loop({ work, intervalMs, onFailure })
    loop.start((((first + 1) * GOLDEN_RATIO) % 1) * intervalMs)
    return loop
  })
}
