/**
 * Gives each shard one turn per interval, for shipping its tail or collecting its garbage. The
 * turns are spread over the interval, because all shards at once would delay calls. Shards 0, 16,
 * 32 and so on share a timer: waking the process is most of what an idle node costs.
 */
import { Loop } from '../base/loop.ts'

const TIMERS_MAX = 16
/** Its multiples, without the whole part, are spread evenly over 0 to 1, however many there are. */
const GOLDEN_RATIO = 0.618034

/** Shards with no more new bytes in an interval, all together, delay no call when they ship. */
const LIGHT_BYTES_MAX = 1024 * 1024

/**
 * Under a light load, all shards take their turn with shard 0. A lone shipment runs cold code and
 * wakes several threads many times; shipments side by side share that, and one check of the claim.
 * At a change of the load a turn comes early, and never late.
 * @param writtenBytes of all shards so far
 * @returns takes the place of `onTurn`
 */
export function togetherWhileLight(
  shards: number,
  writtenBytes: () => number,
  onTurn: (shard: number) => void,
): (shard: number) => void {
  let isTogether = true
  let before = writtenBytes()
  return shard => {
    if (shard > 0) {
      if (!isTogether) onTurn(shard)
      return
    }
    const written = writtenBytes()
    const isLight = written - before <= LIGHT_BYTES_MAX
    const count = isLight || isTogether ? shards : 1
    before = written
    isTogether = isLight
    for (let other = 0; other < count; other++) onTurn(other)
  }
}

/**
 * The order of a start's overdue work. A run may end before all shards have had their turn, so
 * each run begins with another one.
 * @param run a number that grows from run to run
 */
export function rotated<T>(shards: readonly T[], run: number): T[] {
  const first = Math.floor(((run * GOLDEN_RATIO) % 1) * shards.length)
  return [...shards.slice(first), ...shards.slice(0, first)]
}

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
