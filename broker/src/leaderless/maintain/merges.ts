/**
 * Merges the small extents of one or several shards, in passes. The first gathers the new objects
 * in the order of time. The next lists the results, and joins those that are still small.
 *
 * Invariant: `mergedUpTo` passes only extents that a pass has listed and found in no need of a
 * merge, or that have been damaged for DAMAGED_MS.
 */
import type { Extent } from 'waymark'
import { clock } from 'waymark/internal'
import { inTurns, type Walk } from '../../base/in-slices.ts'
import { type Window, windowsOf } from './extent-windows.ts'
import { bytesOfJob, JOB_BYTES_MAX, jobsByLog, jobsByTime } from './jobs.ts'
import type { Growth } from './object-survey.ts'
import type { Progress } from './progress.ts'
import { Rewriter } from './rewriter.ts'
import type { Round } from './round.ts'
import { dueAtEnd, isSmall, type MaintainedLog, type Run, runsOf } from './runs.ts'

const PASSES_MAX = 5
/** More old extents than this are no results of merges, but the backlog of a failed round. */
const RESULTS_MAX = 24
/** Each retry of a damaged extent lists the rest of its log again, so the retries end. */
const DAMAGED_MS = 3_600_000
/** Beyond so many objects, one may count twice. */
const NEW_IDS_MAX = 100_000

/** The appends to a shard since the last round. */
export interface Appended extends Growth {
  /** The shard's own part of these objects. */
  ownBytes: number
  readonly ids: Set<string>
}

export class Merges {
  /** By shard, also with `levelling: false` or after a failure. */
  readonly appended: Map<number, Appended> = new Map()
  readonly #round: Round
  readonly #logs: ReadonlyMap<MaintainedLog, Progress>
  readonly #newFrom = new Map<MaintainedLog, number>()
  /** The offset at which the next pass or round goes on. Without one, that is the log's end. */
  readonly #resumes = new Map<MaintainedLog, number>()

  constructor(round: Round, logs: ReadonlyMap<MaintainedLog, Progress>) {
    this.#round = round
    this.#logs = logs
  }

  async run(): Promise<void> {
    const { levelling } = this.#round.parts.options
    let starts = new Map<MaintainedLog, number>()
    for (const [log, { mark }] of this.#logs) {
      this.#newFrom.set(log, mark.seenUpTo)
      starts.set(log, Math.max(log.startOffset, levelling ? mark.mergedUpTo : mark.seenUpTo))
    }
    for (let pass = 0; pass < PASSES_MAX && starts.size > 0; pass++) {
      starts = await this.#pass(pass === 0 ? 'gather' : 'merge', starts)
    }
    for (const [log, progress] of this.#logs) {
      if (levelling && !log.hasFailed) this.#advance(log, progress)
    }
  }

  /** @returns the starts of the next pass, for the logs that this one has rewritten */
  async #pass(
    rule: 'gather' | 'merge',
    starts: ReadonlyMap<MaintainedLog, number>,
  ): Promise<Map<MaintainedLog, number>> {
    const round = this.#round
    const rewriter = new Rewriter(round, rule)
    const wants = (extent: Extent, log: MaintainedLog): boolean => {
      this.#countIfNew(extent, log)
      return round.parts.options.levelling && isSmall(extent.sizeBytes, log.topic)
    }
    const next = new Map<MaintainedLog, number>()
    const carried: Window = new Map()
    for (const log of starts.keys()) this.#resumes.delete(log)
    for await (const window of windowsOf(round, { rule, starts, wants })) {
      const runs = await rewriter.rewritable(await inTurns(this.#dueRuns(window, carried)))
      for (const run of runs) next.set(run.log, this.#resumeBy(run))
      const planning = rule === 'gather' ? jobsByTime(this.#toGather(runs)) : jobsByLog(runs)
      await rewriter.run(await inTurns(planning))
    }
    return next
  }

  /** @param carried has the lone extents at the end of a window, which may join the next one */
  *#dueRuns(window: Window, carried: Window): Walk<Run[]> {
    const due: Run[] = []
    for (const [log, extents] of window) {
      const runs = runsOf(log, carried.get(log)?.concat(extents) ?? extents)
      const last = runs[runs.length - 1]
      carried.delete(log)
      if (extents[extents.length - 1].lastOffset >= log.nextOffset - 1) {
        this.#resumeBy(last)
        runs[runs.length - 1] = dueAtEnd(last)
      } else if (last.extents.length === 1) carried.set(log, [...last.extents])
      for (const run of runs) if (run.extents.length > 1) due.push(run)
      yield extents.length
    }
    return due
  }

  /** Unless all fits one job, the results of earlier rounds wait for the next pass to join them. */
  #toGather(runs: readonly Run[]): readonly Run[] {
    if (bytesOfJob(runs) <= JOB_BYTES_MAX) return runs
    return runs.map(({ log, extents }) => {
      const newFrom = this.#newFrom.get(log) as number
      const oldCount = extents.findLastIndex(({ baseOffset }) => baseOffset < newFrom) + 1
      return { log, extents: oldCount > RESULTS_MAX ? extents : extents.slice(oldCount) }
    })
  }

  #resumeBy({ log, extents }: Run): number {
    const offset = Math.min(extents[0].baseOffset, this.#resumes.get(log) ?? log.nextOffset)
    this.#resumes.set(log, offset)
    return offset
  }

  #countIfNew({ objectId, lastOffset, sizeBytes, object }: Extent, log: MaintainedLog): void {
    const progress = this.#logs.get(log) as Progress
    if (lastOffset < progress.mark.seenUpTo) return
    progress.mark.seenUpTo = lastOffset + 1
    progress.unmarkedRows++
    const { shard } = log.route
    let appended = this.appended.get(shard)
    if (appended === undefined) {
      appended = { sizeBytes: 0, objectCount: 0, ownBytes: 0, ids: new Set() }
      this.appended.set(shard, appended)
    }
    appended.ownBytes += sizeBytes
    if (appended.ids.has(objectId)) return
    appended.sizeBytes += object?.sizeBytes ?? sizeBytes
    appended.objectCount++
    if (appended.ids.add(objectId).size === NEW_IDS_MAX) appended.ids.clear()
  }

  #advance(log: MaintainedLog, progress: Progress): void {
    const nowMs = clock.wallMs()
    const isDamaged = log.unread !== undefined && log.outageCount === 0
    progress.damagedSinceMs = isDamaged ? (progress.damagedSinceMs ?? nowMs) : undefined
    let offset = this.#resumes.get(log) ?? log.nextOffset
    if (nowMs - (progress.damagedSinceMs ?? nowMs) < DAMAGED_MS) {
      // The retry needs the neighbour before the extent too.
      for (const baseOffset of log.unread ?? []) offset = Math.min(offset, baseOffset - 1)
    }
    progress.mark.mergedUpTo = Math.max(0, offset)
  }
}
