/** The extents that reads ask for. No round repeats another, which a cache would remember. */
import { Random } from '../harness/random.ts'
import { baseOffsetOf, recordsOf, type Shape } from './extents.ts'
import { firstKeptOf } from './rewrite.ts'

/**
 * - uniform: any offset of any partition.
 * - hot: nine of ten lookups go to a hundredth of the partitions.
 * - sequential: each partition has a consumer that asks for one extent after the other.
 * - shard: a sixteenth of the partitions, all in one shard.
 * - cached: ten partitions.
 * - kept: as uniform, behind the extents that rewrite.ts changes.
 */
export type Pattern = 'uniform' | 'hot' | 'sequential' | 'shard' | 'cached' | 'kept'

/** Query i is at index i of each array. */
export interface Queries {
  readonly count: number
  readonly partitions: Uint32Array
  /** The extent's index in its partition. */
  readonly indexes: Uint32Array
  /** An offset in the extent. */
  readonly offsets: Uint32Array
  readonly baseOffsets: Uint32Array
}

const SEED = 1_234_567_891
const CACHED_PARTITIONS = 10

export class QuerySource {
  readonly #shape: Shape
  readonly #random = new Random(SEED)
  readonly #ofOneShard: readonly number[]
  /** The index of the extent that each partition's consumer asks for next. */
  readonly #positions: Uint32Array

  constructor(shape: Shape, shardOf: (partition: number) => number) {
    this.#shape = shape
    const all = Array.from({ length: shape.partitions }, (_, partition) => partition)
    const ofShard = all.filter(partition => shardOf(partition) === shardOf(0))
    this.#ofOneShard = ofShard.slice(0, Math.ceil(shape.partitions / 16))
    this.#positions = Uint32Array.from(all, () => this.#random.below(shape.length))
  }

  /** @param rows so many extents exist from each query's extent on */
  next(pattern: Pattern, count: number, rows: number): Queries {
    const [partitions, indexes, offsets, baseOffsets] = [0, 1, 2, 3].map(
      () => new Uint32Array(count),
    )
    const starts = this.#shape.length - rows + 1
    const first = pattern === 'kept' ? firstKeptOf(this.#shape) : 0
    const isSequential = pattern === 'sequential'
    for (let i = 0; i < count; i++) {
      const partition = this.#partitionOf(pattern)
      const index = isSequential
        ? this.#positions[partition]++ % starts
        : first + this.#random.below(starts - first)
      partitions[i] = partition
      indexes[i] = index
      baseOffsets[i] = baseOffsetOf(partition, index)
      offsets[i] = baseOffsets[i]
      if (!isSequential) offsets[i] += this.#random.below(recordsOf(partition, index))
    }
    return { count, partitions, indexes, offsets, baseOffsets }
  }

  #partitionOf(pattern: Pattern): number {
    const random = this.#random
    const { partitions } = this.#shape
    if (pattern === 'shard') return this.#ofOneShard[random.below(this.#ofOneShard.length)]
    if (pattern === 'cached') return random.below(CACHED_PARTITIONS)
    const isHot = pattern === 'hot' && random.below(10) > 0
    return random.below(isHot ? Math.ceil(partitions / 100) : partitions)
  }
}
