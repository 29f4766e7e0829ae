/**
 * The state of maintain() for one shard and one term of its leader. It also moves the shard's
 * extents out of wasteful objects. Those have no footer, so that takes a walk through all logs.
 *
 * Invariant: while a survey counts, each log that a call names is walked for the objects that its
 * scan has found due. So it does not matter which call has scanned.
 */

import { RecentMap } from '../../base/recent-map.ts'
import { readMark, writeMark } from '../../maintenance/marks.ts'
import { moveExtents } from '../../maintenance/moves.ts'
import { keyOf } from '../../maintenance/parts.ts'
import type { LogMarks } from '../../maintenance/progress.ts'
import { homePlaceOf } from '../../topics/home.ts'
import { type Growth, isOutdated, SAMPLE_SIZE, type Survey } from './object-survey.ts'
import type { Logs } from './retaining.ts'
import type { RoundPass } from './round.ts'
import type { SparseObjects } from './sparse-objects.ts'

const LIGHT_BYTES = 128 * 1024
const LOGS_KEPT = 200_000
/** The topic whose partitions have the surveys. It is the ASCII of "waymark-maintain". */
const HOME_TOPIC_ID = '7761796d-6172-6b2d-6d61-696e7461696e'

/** The objects that the last scan has found due. */
interface Due {
  readonly ids: ReadonlySet<string>
  /** The keys of the logs in which a walk has found nothing that it could move. */
  readonly walked: Set<string>
}

export class ShardRewrites {
  readonly shard: number
  readonly term: number | undefined
  readonly marks: LogMarks = { key: 'log', known: new RecentMap(LOGS_KEPT) }
  /** The shard has had so little of each upload that one GET can serve other shards too. */
  isLight = false
  /** Without one, the next round scans the objects. */
  #survey: Survey | undefined
  #hasReadSurvey = false
  #due: Due | undefined

  constructor(shard: number, term: number | undefined) {
    this.shard = shard
    this.term = term
  }

  /** It follows each merge, also one that has failed. */
  async noteGrowth(pass: RoundPass, appended: Growth & { ownBytes: number }): Promise<void> {
    const { sizeBytes, objectCount, ownBytes } = appended
    if (!this.#hasReadSurvey) await this.#readSurvey(pass)
    if (objectCount === 0) return
    this.isLight = ownBytes < objectCount * LIGHT_BYTES
    if (this.#survey === undefined) return
    this.#survey.growth.sizeBytes += sizeBytes
    this.#survey.growth.objectCount += objectCount
    await this.#writeSurvey(pass)
  }

  async repack(pass: RoundPass, logs: Logs, sparse: SparseObjects): Promise<void> {
    if (this.#survey === undefined || (await isOutdated(pass.host, this.#survey))) {
      await this.#scan(pass, sparse)
    }
    const due = this.#due
    const untried = logs.filter(log => due?.walked.has(keyOf(log)) === false)
    if (due === undefined || untried.length === 0) return
    const { writtenObjects } = pass.round.report
    const starts = new Map(untried.map(log => [log, log.startOffset]))
    await moveExtents(pass, { starts, wants: ({ objectId }) => due.ids.has(objectId) })
    // The next round finds out whether the rest can be moved too.
    if (pass.round.report.writtenObjects > writtenObjects) return await this.#scan(pass, sparse)
    for (const log of untried) if (!log.hasFailed && !log.hasOutage) due.walked.add(keyOf(log))
  }

  async #scan(pass: RoundPass, sparse: SparseObjects): Promise<void> {
    this.#survey = undefined
    const { due, survey } = await sparse.scan(this.shard)
    this.#due = due.size > 0 ? { ids: due, walked: new Set() } : undefined
    // A scan of a few objects costs no more than the sample.
    if (survey === undefined || survey.objectCount <= SAMPLE_SIZE) return
    if (due.size > 0) survey.hasDue = true
    this.#survey = survey
    await this.#writeSurvey(pass)
  }

  async #readSurvey({ host }: RoundPass): Promise<void> {
    const home = homePlaceOf(host.store, this.shard, HOME_TOPIC_ID)
    const stored = (await readMark(host, home, 'objects')) as Survey | undefined
    if (stored?.hasDue !== true) this.#survey ??= stored
    this.#hasReadSurvey = true
  }

  #writeSurvey({ host }: RoundPass): Promise<void> {
    const home = homePlaceOf(host.store, this.shard, HOME_TOPIC_ID)
    return writeMark(host, home, 'objects', this.#survey)
  }
}
