/**
 * How far merge has levelled a log, so that the next pass begins there.
 *
 * Invariant: a pass has seen all extents before the mark, and has found none to join. Only a
 * compaction, or other limits of joining, can change that; then the mark counts no more.
 */
import type { Metastore, Partition } from 'waymark'
import { orNothing } from '../log/read/time-search.ts'
import { limitsOfJoining } from './joining.ts'
import { readMark, writeMark } from './marks.ts'
import type { LedPartition, UpkeepParts } from './parts.ts'
import { AS_UPKEEP } from './read-options.ts'

interface MergeMark {
  readonly offset: number
  /** The partition's epoch and the limits of joining. */
  readonly under: string
}

export class Levelled {
  readonly partition: LedPartition
  /** The pass looks from here on. */
  from: number
  readonly #marked: number
  readonly #handle: Partition
  readonly #under: string
  #upTo: number

  private constructor(partition: LedPartition, handle: Partition, mark: MergeMark, upTo: number) {
    this.partition = partition
    this.from = mark.offset
    this.#marked = mark.offset
    this.#handle = handle
    this.#under = mark.under
    this.#upTo = upTo
  }

  /**
   * Call it before the pass looks at the log.
   * @param openBytes so many bytes at the end of a log may still be joined with later ones
   */
  static async read(
    { store, options }: UpkeepParts,
    partition: LedPartition,
    epoch: number,
    openBytes: number,
  ): Promise<Levelled> {
    const handle = store.partition(partition.topicId, partition.partition)
    const { bytesMax, windowMs } = limitsOfJoining(partition.configs, options)
    const under = [epoch, bytesMax, windowMs].join()
    const [mark, upTo = 0] = await Promise.all([
      readMark<MergeMark>(handle, 'merge'),
      orNothing(handle.getOffsetForBytes(openBytes, AS_UPKEEP)),
    ])
    const offset = mark?.under === under ? (mark.offset ?? 0) : 0
    return new Levelled(partition, handle, { offset, under }, upTo)
  }

  /**
   * The rest of the pass looks for smaller extents, and so finds none before the first run of this
   * look, or else before the open end of the log.
   */
  skipTo(firstRun: number | undefined): void {
    this.from = Math.max(this.from, Math.min(firstRun ?? this.#upTo, this.#upTo))
  }

  /** Extents from this offset on are rewritten. They may be joined further in the next pass. */
  rewrites(offset: number): void {
    this.#upTo = Math.min(this.#upTo, offset)
  }

  /** Call it when the pass has done all that it has found. */
  async write(store: Metastore): Promise<void> {
    if (this.#upTo <= this.#marked) return
    await writeMark<MergeMark>(store, this.#handle, 'merge', {
      offset: this.#upTo,
      under: this.#under,
    })
  }
}
