/**
 * Ends the watches of a shard whose leader this node has not heard for a long time. The others may
 * be writing on, and a reader's copy would go stale unnoticed.
 *
 * The silence is counted in looks, so a stall of the event loop ends no watch. It is counted
 * without watchers too, so a watch that begins late ends at the next look.
 */
import { clock, type Timer } from '../../shared/clock.ts'
import { networkLimitMs } from '../net/network-limit.ts'
import type { ClusterContext } from './context.ts'

const LOOK_MS = 1000
/** Twice as long as the failover from a sick leader. */
const SILENT_LOOKS = 10

export class StaleWatches {
  readonly #context: ClusterContext
  /** By shard: the looks in a row without a leader. */
  readonly #silences: number[]
  readonly #timer: Timer

  constructor(context: ClusterContext) {
    this.#context = context
    this.#silences = context.shards.map(() => 0)
    this.#timer = clock.setInterval(() => this.#look(), networkLimitMs(LOOK_MS, context)).unref()
  }

  #look(): void {
    const { node, shards } = this.#context
    for (const shard of shards) {
      const { number, watches } = shard
      const isSilent =
        node.isMember(number) && !node.isLeader(number) && node.isLeaderSilent(number)
      this.#silences[number] = isSilent ? this.#silences[number] + 1 : 0
      if (this.#silences[number] < SILENT_LOOKS || !watches.isActive) continue
      const why = 'this node has not heard a leader for a long time, and may lack changes'
      watches.end(shard.unavailable(`${why}; read again, and start a new watch`))
    }
  }

  close(): void {
    clock.clear(this.#timer)
  }
}
