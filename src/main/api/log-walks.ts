/**
 * Reads that may pass any number of extents. Each is one request to its shard, whose worker reads
 * it in pages of one state (shared/reads/long-reads.ts).
 */
import type { CompactionInfo, Extent, LevelingInfo, ReadOptions } from '../../api.ts'
import { ByteReader } from '../../codec/bytes.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { nextTurn } from '../../shared/clock.ts'
import { listedExtent, PAGE_EXTENTS } from '../../shared/reads/extent-reads.ts'
import type { ArgumentsOf, ReadName, ResultOf } from '../../shared/reads/index.ts'
import {
  compactionInfoOf,
  type DirtQuery,
  joinDirt,
  joinRuns,
  type RunsQuery,
} from '../../shared/reads/log-walks.ts'
import type { SteppedCalls } from '../base/stepped-calls.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import type { ApiShard } from './router.ts'

type WalkName = 'walkDirt' | 'walkSmallRuns'
type PartOf<N extends WalkName> = Exclude<ResultOf<N>[number], MetastoreError>
type ExtentList = { extents: Extent[]; endOfStream: boolean }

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

  /** Without `minOffset` it is a read that members of all releases answer from one state. */
  async compactionInfos(queries: DirtQuery[]): Promise<(CompactionInfo | MetastoreError)[]> {
    if (!queries.some(hasMinOffset)) return await this.#read('getCompactionInfo', queries)
    const parts = await this.#walk('walkDirt', queries, joinDirt)
    return parts.map(part => (part instanceof MetastoreError ? part : compactionInfoOf(part)))
  }

  async levelingInfos(queries: RunsQuery[]): Promise<(LevelingInfo | MetastoreError)[]> {
    if (!queries.some(hasMinOffset)) return await this.#read('getLevelingInfo', queries)
    const parts = await this.#walk('walkSmallRuns', queries, joinRuns)
    return parts.map(part =>
      part instanceof MetastoreError ? part : { ranges: part.ranges, epoch: part.epoch },
    )
  }

  extents(query: ArgumentsOf<'listExtents'>): Promise<ExtentList> {
    return this.#steps.run(async () => {
      const list = await this.#read('listExtents', query).catch(unlessTooLarge)
      if (list === undefined) return await this.#extentsInParts(query)
      const { extents, encoded, endOfStream } = list
      if (encoded === undefined) return list
      const reader = new ByteReader(encoded.bytes, 'list of extents')
      while (extents.length < encoded.count) {
        extents.push(listedExtent.get(reader))
        if (extents.length % PAGE_EXTENTS === 0) await this.#pause()
      }
      return { extents, endOfStream }
    })
  }

  /** A part begins with the last extent of the one before. If that is gone, all begins anew. */
  async #extentsInParts(query: ArgumentsOf<'listExtents'>): Promise<ExtentList> {
    let extents: Extent[] = []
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
  }

  /** The first answer is complete, unless it comes from a member of 0.4.0: that sends one page. */
  #walk<N extends WalkName>(
    name: N,
    queries: readonly ArgumentsOf<N>[number][],
    join: (whole: PartOf<N>, part: PartOf<N>) => void,
  ): Promise<(PartOf<N> | MetastoreError)[]> {
    return this.#steps.run(async () => {
      const answers: (PartOf<N> | MetastoreError)[] = []
      let whole: PartOf<N> | undefined
      for (;;) {
        const [first, ...others] = queries.slice(answers.length)
        const rest = [{ ...first, resume: whole?.resume }, ...others] as ArgumentsOf<N>
        for (const part of (await this.#read(name, rest)) as (PartOf<N> | MetastoreError)[]) {
          const isError = part instanceof MetastoreError
          if (!isError && whole !== undefined) join(whole, part)
          if (!isError && part.resume !== undefined) whole ??= part
          else {
            answers.push(isError ? part : (whole ?? part))
            whole = undefined
          }
        }
        if (answers.length === queries.length) return answers
        await this.#pause()
      }
    })
  }

  #read<N extends ReadName>(name: N, args: ArgumentsOf<N>): Promise<ResultOf<N>> {
    return this.#shard.read(name, args, undefined, this.#consistency, this.#limits)
  }

  /** Lets the event loop go on. */
  async #pause(): Promise<void> {
    this.#steps.stepped()
    await nextTurn()
    this.#limits?.expectGoing()
  }
}

function hasMinOffset({ minOffset = 0 }: { minOffset?: number }): boolean {
  return minOffset > 0
}

/** The arguments were checked, so INVALID_REQUEST means that a member's answer fits no frame. */
function unlessTooLarge(error: unknown): undefined {
  if (error instanceof MetastoreError && error.code === 'INVALID_REQUEST') return undefined
  throw error
}
