/** How far the rounds have got in each log of a shard, in one term of its leader. */
import { mapConcurrent } from 'waymark/internal'
import { keyOf } from '../../upkeep/parts.ts'
import { RecentMap } from '../collections.ts'
import { readMark, writeMark } from './marks.ts'
import { LOGS_AT_ONCE, type Round } from './round.ts'
import type { MaintainedLog } from './runs.ts'

const LOGS_KEPT = 200_000
/** A log's mark is written when that saves the next leader so many rows. */
export const MARKED_ROWS_MIN = 32
/** These writes share their syncs. */
const MARKS_AT_ONCE = 64

interface LogMark {
  /** No extent before this offset is left to merge. */
  mergedUpTo: number
  /** The extents before this offset have counted towards a survey of the objects. */
  seenUpTo: number
  /** The log's start, and the base offset of its first extent, after that was last trimmed. */
  trimmed: readonly [startOffset: number, baseOffset: number]
}

export interface Progress {
  readonly mark: LogMark
  /** The rows that a new leader would read again, because the stored mark is older. */
  unmarkedRows: number
  /** Each round since this time has met a lost or corrupt extent. */
  damagedSinceMs: number | undefined
}

export class ShardProgress {
  readonly #known = new RecentMap<Progress>(LOGS_KEPT)

  /** A log is left out if its mark cannot be read. */
  async load(round: Round, logs: readonly MaintainedLog[]): Promise<Map<MaintainedLog, Progress>> {
    const found = await mapConcurrent(logs, LOGS_AT_ONCE, log => {
      const known = this.#known.get(keyOf(log.route))
      // A removed topic's id may be used again.
      if (known !== undefined && known.mark.seenUpTo <= log.nextOffset) return known
      return round.attempt('merge', log.route.shard, () => this.#read(round, log))
    })
    const all = new Map<MaintainedLog, Progress>()
    for (const [i, progress] of found.entries()) if (progress) all.set(logs[i], progress)
    return all
  }

  async save(round: Round, all: ReadonlyMap<MaintainedLog, Progress>): Promise<void> {
    await mapConcurrent(all, MARKS_AT_ONCE, ([{ route }, progress]) => {
      if (progress.unmarkedRows < MARKED_ROWS_MIN) return undefined
      return round.attempt('merge', route.shard, async () => {
        await writeMark(round, route, 'log', progress.mark)
        progress.unmarkedRows = 0
      })
    })
  }

  async #read(round: Round, { route }: MaintainedLog): Promise<Progress> {
    const stored = await readMark<LogMark>(round, route, 'log')
    const mark = stored ?? { mergedUpTo: 0, seenUpTo: 0, trimmed: [0, 0] }
    const progress = { mark, unmarkedRows: 0, damagedSinceMs: undefined }
    this.#known.set(keyOf(route), progress)
    return progress
  }
}
