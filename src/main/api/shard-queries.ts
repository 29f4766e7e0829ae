/** Reads with a query for each of many partitions, which may be in any shards. */
import type { BatchReadOptions } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { checkBoolean } from '../base/checks.ts'
import { type CallLimits, within } from '../threads/call-limits.ts'
import { type Consistency, checkReadOptions, READ_FIELDS } from './read-options.ts'
import type { ApiShard } from './router.ts'

export const BATCH_FIELDS: ReadonlySet<string> = new Set([...READ_FIELDS, 'partial'])

/** Whether `partial: true` makes the error a result. Other errors reject the whole call. */
export function isRetryable(error: unknown): error is MetastoreError {
  return error instanceof MetastoreError && error.retryable
}

export class ShardQueries {
  readonly #shards: readonly ApiShard[]
  readonly #engine: { expectOpen(): void }
  readonly #consistencies: readonly Consistency[]

  constructor(
    shards: readonly ApiShard[],
    engine: { expectOpen(): void },
    consistencies: readonly Consistency[],
  ) {
    this.#shards = shards
    this.#engine = engine
    this.#consistencies = consistencies
  }

  /** By number. @throws CLOSED, or the failure that has ended the engine */
  openShards(): readonly ApiShard[] {
    this.#engine.expectOpen()
    return this.#shards
  }

  /**
   * One read per shard for all its queries. Results are in the order of the queries.
   * @param ask answers all queries of one shard
   */
  async askEach<Query, Result>(
    queries: readonly { shard: number; args: Query }[],
    options: BatchReadOptions | undefined,
    ask: (shard: ApiShard, args: Query[], limits: CallLimits | undefined) => Promise<Result[]>,
  ): Promise<(Result | MetastoreError)[]> {
    const limits = checkReadOptions(options, BATCH_FIELDS, this.#consistencies)
    const isPartial = checkBoolean(options?.partial ?? false, 'partial')
    const shards = this.openShards()
    const byShard = new Map<number, number[]>()
    for (const [i, { shard }] of queries.entries()) {
      const positions = byShard.get(shard)
      if (positions === undefined) byShard.set(shard, [i])
      else positions.push(i)
    }
    const results: (Result | MetastoreError)[] = new Array(queries.length)
    const asResult = (error: unknown): MetastoreError => {
      if (isPartial && isRetryable(error) && !options?.signal?.aborted) return error
      throw error
    }
    const reads = [...byShard].map(async ([shard, positions]) => {
      const args = positions.map(position => queries[position].args)
      const answers = await ask(shards[shard], args, limits).catch(error =>
        args.map(() => asResult(error)),
      )
      for (const [i, position] of positions.entries()) results[position] = answers[i]
    })
    try {
      await within(limits, Promise.all(reads))
      return results
    } catch (error) {
      const timedOut = asResult(error)
      // The caller gets a copy, which late responses do not change.
      return Array.from(results, result => result ?? timedOut)
    }
  }
}
