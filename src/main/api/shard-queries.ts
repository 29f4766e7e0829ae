/** Reads with a query for each of many partitions, which may be in any shards. */
import type { ReadOptions } from '../../api.ts'
import { type CallLimits, within } from '../threads/call-limits.ts'
import { type Consistency, checkReadOptions, READ_FIELDS } from './read-options.ts'
import type { ApiShard } from './router.ts'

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
    options: ReadOptions | undefined,
    ask: (shard: ApiShard, args: Query[], limits: CallLimits | undefined) => Promise<Result[]>,
  ): Promise<Result[]> {
    const limits = checkReadOptions(options, READ_FIELDS, this.#consistencies)
    const shards = this.openShards()
    const byShard = new Map<number, number[]>()
    for (const [i, { shard }] of queries.entries()) {
      const positions = byShard.get(shard)
      if (positions === undefined) byShard.set(shard, [i])
      else positions.push(i)
    }
    const results: Result[] = new Array(queries.length)
    const reads = [...byShard].map(async ([shard, positions]) => {
      const args = positions.map(position => queries[position].args)
      const answers = await ask(shards[shard], args, limits)
      for (const [i, position] of positions.entries()) results[position] = answers[i]
    })
    await within(limits, Promise.all(reads))
    return results
  }
}
