/**
 * The rewrites of maintain() in one shard, during one term of its leader. They drop deleted batches
 * from the logs' first extents, merge small extents, and move extents out of wasteful objects.
 *
 * Invariant: while a survey counts, each log that a call names is walked for the objects that its
 * scan has found due. So it does not matter which call has scanned.
 */
import type { Extent } from 'waymark'
import { mapConcurrent } from 'waymark/internal'
import { inTurns } from '../../base/in-slices.ts'
import { keyOf } from '../../upkeep/parts.ts'
import { windowsOf } from './extent-windows.ts'
import { jobsByTime } from './jobs.ts'
import { homeOf, readMark, writeMark } from './marks.ts'
import type { Appended } from './merges.ts'
import { type Growth, isOutdated, SAMPLE_SIZE, type Survey } from './object-survey.ts'
import { MARKED_ROWS_MIN, type Progress, ShardProgress } from './progress.ts'
import { Rewriter } from './rewriter.ts'
import { LOGS_AT_ONCE, type Round } from './round.ts'
import { type MaintainedLog, type Run, runsOf } from './runs.ts'
import type { SparseObjects } from './sparse-objects.ts'

const LIGHT_BYTES = 128 * 1024

export type LogsInProgress = ReadonlyMap<MaintainedLog, Progress>

/** The objects that the last scan has found due. */
interface Due {
  readonly ids: ReadonlySet<string>
  /** The keys of the logs in which a walk has found nothing that it could move. */
  readonly walked: Set<string>
}

export class ShardRewrites {
  readonly term: number | undefined
  /** The shard has had so little of each upload that one GET can serve other shards too. */
  isLight = false
  readonly #shard: number
  readonly #progress = new ShardProgress()
  /** Without one, the next round scans the objects. */
  #survey: Survey | undefined
  #hasReadSurvey = false
  #due: Due | undefined

  constructor(shard: number, term: number | undefined) {
    this.#shard = shard
    this.term = term
  }

  /** @returns the logs to merge */
  async beforeMerge(round: Round, logs: readonly MaintainedLog[]): Promise<LogsInProgress> {
    if (!this.#hasReadSurvey) await this.#readSurvey(round)
    const progress = await this.#progress.load(round, logs)
    await this.#trim(round, progress)
    return progress
  }

  /** It follows a merge that has failed too. */
  async afterMerge(round: Round, progress: LogsInProgress, appended?: Appended): Promise<void> {
    if (appended !== undefined) {
      this.isLight = appended.ownBytes < appended.objectCount * LIGHT_BYTES
      await this.#noteGrowth(round, appended)
    }
    await this.#progress.save(round, progress)
  }

  async repack(round: Round, logs: readonly MaintainedLog[], sparse: SparseObjects): Promise<void> {
    if (this.#survey === undefined || (await isOutdated(round, this.#survey))) {
      await this.#scan(round, sparse)
    }
    const due = this.#due
    const untried = logs.filter(({ route }) => due?.walked.has(keyOf(route)) === false)
    if (due === undefined || untried.length === 0) return
    const { writtenObjects } = round.report
    await this.#empty(round, untried, due.ids)
    // The next round finds out whether the rest can be moved too.
    if (round.report.writtenObjects > writtenObjects) return await this.#scan(round, sparse)
    for (const { route, hasFailed, outageCount } of untried) {
      if (!hasFailed && outageCount === 0) due.walked.add(keyOf(route))
    }
  }

  async #scan(round: Round, sparse: SparseObjects): Promise<void> {
    this.#survey = undefined
    const { due, survey } = await sparse.scan(this.#shard)
    this.#due = due.size > 0 ? { ids: due, walked: new Set() } : undefined
    // A scan of a few objects costs no more than the sample.
    if (survey === undefined || survey.objectCount <= SAMPLE_SIZE) return
    if (due.size > 0) survey.hasDue = true
    this.#survey = survey
    await writeMark(round, homeOf(round.parts.store, this.#shard), 'objects', survey)
  }

  async #readSurvey(round: Round): Promise<void> {
    const stored = await readMark<Survey>(round, homeOf(round.parts.store, this.#shard), 'objects')
    if (stored?.hasDue !== true) this.#survey ??= stored
    this.#hasReadSurvey = true
  }

  async #noteGrowth(round: Round, { sizeBytes, objectCount }: Growth): Promise<void> {
    if (this.#survey === undefined) return
    this.#survey.growth.sizeBytes += sizeBytes
    this.#survey.growth.objectCount += objectCount
    await writeMark(round, homeOf(round.parts.store, this.#shard), 'objects', this.#survey)
  }

  /** The store keeps the whole extent in which a log was truncated, and counts it as used. */
  async #trim(round: Round, all: LogsInProgress): Promise<void> {
    const firstOf = ({ route, startOffset }: MaintainedLog): Promise<Extent | undefined> =>
      round.attempt('merge', this.#shard, () =>
        round.parts.store.findByOffset(route, startOffset, round.reading),
      )
    const cut = [...all].filter(([log]) => mayBeginInExtent(log))
    const found = await mapConcurrent(
      cut,
      LOGS_AT_ONCE,
      async ([log, { mark }]): Promise<Run[]> => {
        const first = await firstOf(log)
        const [startOffset, baseOffset] = mark.trimmed
        const cleanFrom = startOffset === log.startOffset ? baseOffset : log.startOffset
        const isDue = first !== undefined && first.sizeBytes > 0 && first.baseOffset < cleanFrom
        return isDue ? [{ log, extents: [first] }] : []
      },
    )
    const rewriter = new Rewriter(round, 'merge')
    const runs = await rewriter.rewritable(found.flat())
    await rewriter.run(await inTurns(jobsByTime(runs)))
    await mapConcurrent(runs, LOGS_AT_ONCE, async ({ log }) => {
      const first = log.hasFailed || log.unread !== undefined ? undefined : await firstOf(log)
      if (first === undefined) return
      const progress = all.get(log) as Progress
      progress.mark.trimmed = [log.startOffset, first.baseOffset]
      progress.unmarkedRows += MARKED_ROWS_MIN
    })
  }

  /** Objects have no footer, so finding their extents takes a walk through all logs. */
  async #empty(
    round: Round,
    logs: readonly MaintainedLog[],
    ids: ReadonlySet<string>,
  ): Promise<void> {
    const rewriter = new Rewriter(round, 'repack')
    const starts = new Map(logs.map(log => [log, log.startOffset]))
    const wants = ({ objectId }: Extent): boolean => ids.has(objectId)
    for await (const window of windowsOf(round, { rule: 'repack', starts, wants })) {
      const runs = [...window].flatMap(([log, extents]) => runsOf(log, extents))
      await rewriter.run(await inTurns(jobsByTime(await rewriter.rewritable(runs))))
    }
  }
}

function mayBeginInExtent({ startOffset, nextOffset, firstOffset = 0 }: MaintainedLog): boolean {
  return firstOffset < startOffset && startOffset < nextOffset
}
