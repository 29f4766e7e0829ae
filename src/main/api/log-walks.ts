/** Puts the answers of long reads together from their pages (shared/reads/log-walks.ts). */
import type { CompactionInfo, LevelingInfo, ReadOptions } from '../../api.ts'
import { isNewerFormat, MetastoreError } from '../../codec/errors.ts'
import { nextTurn } from '../../shared/clock.ts'
import type { ArgumentsOf, ReadName, ResultOf } from '../../shared/reads/index.ts'
import { compactionInfoOf, type DirtQuery, type RunsQuery } from '../../shared/reads/log-walks.ts'
import type { SteppedCalls } from '../base/stepped-calls.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import type { ApiShard } from './router.ts'

/** One read lists at most so many extents. */
export const PAGE_EXTENTS = 2000
const PAGE_QUERIES = 256

type WalkName = 'walkDirt' | 'walkSmallRuns' | 'walkBytes'
type PartOf<N extends WalkName> = Exclude<ResultOf<N>[number], MetastoreError>

/** The reads of one call in one shard. */
export class LogWalks {
  readonly #shard: Pick<ApiShard, 'read'>
  readonly #steps: SteppedCalls
  readonly #consistency: ReadOptions['consistency']
  readonly #limits: CallLimits | undefined

  constructor(
    shard: Pick<ApiShard, 'read'>,
    steps: SteppedCalls,
    consistency?: ReadOptions['consistency'],
    limits?: CallLimits,
  ) {
    this.#shard = shard
    this.#steps = steps
    this.#consistency = consistency
    this.#limits = limits
  }

  async compactionInfos(queries: DirtQuery[]): Promise<(CompactionInfo | MetastoreError)[]> {
    const parts = await this.#walk('walkDirt', queries, (whole, part) => {
      whole.dirtyBytes += part.dirtyBytes
      const time = part.earliestDirtyTimestamp
      if (time === null) return
      whole.earliestDirtyTimestamp = Math.min(whole.earliestDirtyTimestamp ?? time, time)
    })
    if (parts === undefined) return await this.#read('getCompactionInfo', queries)
    return parts.map(part => (part instanceof MetastoreError ? part : compactionInfoOf(part)))
  }

  async levelingInfos(queries: RunsQuery[]): Promise<(LevelingInfo | MetastoreError)[]> {
    const parts = await this.#walk('walkSmallRuns', queries, (whole, { ranges }) => {
      whole.ranges.push(...ranges)
    })
    if (parts === undefined) return await this.#read('getLevelingInfo', queries)
    return parts.map(part =>
      part instanceof MetastoreError ? part : { ranges: part.ranges, epoch: part.epoch },
    )
  }

  async offsetForBytes(query: ArgumentsOf<'getOffsetForBytes'>): Promise<number> {
    const parts = await this.#walk('walkBytes', [query], Object.assign)
    if (parts === undefined) return await this.#read('getOffsetForBytes', query)
    if (parts[0] instanceof MetastoreError) throw parts[0]
    return parts[0].offset
  }

  /** A page begins with the last extent of the one before. If that is gone, all begins anew. */
  extents(query: ArgumentsOf<'listExtents'>): Promise<ResultOf<'listExtents'>> {
    return this.#steps.run(async () => {
      let extents: ResultOf<'listExtents'>['extents'] = []
      for (;;) {
        const last = extents.pop()
        const rest = { ...query, limit: Math.min(PAGE_EXTENTS, query.limit - extents.length) }
        if (last !== undefined && query.reverse) rest.maxOffset = last.baseOffset
        else if (last !== undefined) rest.minOffset = last.lastOffset
        const page = await this.#read('listExtents', rest)
        if (last !== undefined && page.extents[0]?.objectId !== last.objectId) extents = []
        else {
          extents.push(...page.extents)
          const { endOfStream } = page
          if (endOfStream || extents.length === query.limit) return { extents, endOfStream }
        }
        await this.#pause()
      }
    })
  }

  /**
   * @param join adds a later part of an answer to its first one
   * @returns undefined: the member that answers is of a release without this read
   */
  #walk<N extends WalkName>(
    name: N,
    queries: readonly ArgumentsOf<N>[number][],
    join: (whole: PartOf<N>, part: PartOf<N>) => void,
  ): Promise<(PartOf<N> | MetastoreError)[] | undefined> {
    const walk = async (): Promise<(PartOf<N> | MetastoreError)[]> => {
      const answers: (PartOf<N> | MetastoreError)[] = []
      let whole: PartOf<N> | undefined
      let resume: unknown
      for (;;) {
        const [first, ...others] = queries.slice(answers.length, answers.length + PAGE_QUERIES)
        const page = await this.#read(name, [{ ...first, resume }, ...others] as ArgumentsOf<N>)
        for (const part of page as (PartOf<N> | MetastoreError)[]) {
          const isError = part instanceof MetastoreError
          resume = isError ? undefined : (part as { resume: unknown }).resume
          if (!isError && whole !== undefined) join(whole, part)
          if (resume !== undefined) whole ??= part as PartOf<N>
          else {
            answers.push(isError ? part : (whole ?? part))
            whole = undefined
          }
        }
        if (answers.length === queries.length) return answers
        await this.#pause()
      }
    }
    return this.#steps.run(walk).catch((error: unknown) => {
      const hasMinOffset = queries.some(query => 'minOffset' in query && query.minOffset > 0)
      if (!isNewerFormat(error) || hasMinOffset) throw error
      return undefined
    })
  }

  #read<N extends ReadName>(name: N, args: ArgumentsOf<N>): Promise<ResultOf<N>> {
    return this.#shard.read(name, args, undefined, this.#consistency, this.#limits)
  }

  /** Pages that are read on this thread would never let its event loop go on. */
  #pause(): Promise<void> {
    this.#steps.stepped()
    return nextTurn()
  }
}
