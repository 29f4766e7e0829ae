/**
 * Spares the rule the dirty extents that an earlier look has counted. They may be half of a log,
 * for weeks. A log is measured anew when its epoch has changed, or its ends have moved by a share
 * of its dirty offsets: so all looks together cost a multiple of what has changed.
 */
import type { CompactionInfo } from 'waymark'

const CHANGED_SHARE_MAX = 1 / 16

/** The dirty extents up to `bound`, which are older than `min.compaction.lag.ms`. */
export interface Ripe {
  bound: number
  sizeBytes: number
  oldest: number
}

export class KnownDirt {
  /** The offset up to which the looks have got. */
  seenUpTo: number
  /** Set by planOf(). */
  ripe: Ripe | undefined
  readonly #measured: CompactionInfo
  readonly #cleanBytes: number
  #oldest: number | null

  /** @param measured without `minOffset` @param sizeBytes of the log */
  constructor(measured: CompactionInfo, sizeBytes: number) {
    this.#measured = measured
    this.#cleanBytes = sizeBytes * (1 - measured.dirtyRatio)
    this.#oldest = measured.earliestDirtyTimestamp
    this.seenUpTo = endOf(measured)
  }

  /**
   * @param news asked for with `seenUpTo` as `minOffset`
   * @returns the same for the whole log; undefined: it has to be measured anew
   */
  complete(news: CompactionInfo, sizeBytes: number): CompactionInfo | undefined {
    const measured = this.#measured
    const changed = endOf(news) - endOf(measured) + news.startOffset - measured.startOffset
    const dirty = endOf(measured) - (measured.dirtyRanges.at(0)?.baseOffset ?? 0)
    if (news.epoch !== measured.epoch || changed >= dirty * CHANGED_SHARE_MAX) return undefined
    const time = news.earliestDirtyTimestamp
    if (time !== null) this.#oldest = Math.min(this.#oldest ?? time, time)
    this.seenUpTo = endOf(news)
    const dirtyRatio = sizeBytes === 0 ? 0 : Math.max(0, 1 - this.#cleanBytes / sizeBytes)
    return { ...news, dirtyRatio, earliestDirtyTimestamp: this.#oldest }
  }
}

function endOf({ dirtyRanges }: CompactionInfo): number {
  return (dirtyRanges.at(-1)?.lastOffset ?? -1) + 1
}
