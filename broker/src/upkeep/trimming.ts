/**
 * Cuts deleted records off the first extent of a log. DeleteRecords may end within an extent, which
 * the metastore counts as alive until its last record is deleted.
 */

import { mapConcurrent } from 'waymark/internal'
import { orNothing } from '../log/read/time-search.ts'
import { jobsOf } from './job.ts'
import { keyOf, type LedPartition, type UpkeepParts } from './parts.ts'
import type { Pass } from './pass.ts'
import { AS_UPKEEP } from './read-options.ts'
import { Rewrite } from './rewrite.ts'

/** An extent is rewritten when half of it is deleted, and at least so many bytes. */
const DELETED_BYTES_MIN = 4096
const TRIED_MAX = 100_000

interface Due {
  readonly partition: LedPartition
  readonly startOffset: number
  readonly sizeBytes: number
}

export class Trimming {
  readonly #broker: UpkeepParts
  /**
   * By partition: the start that was last tried. An extent that cannot shrink is read only once.
   */
  readonly #tried = new Map<string, number>()

  constructor(broker: UpkeepParts) {
    this.#broker = broker
  }

  /** @param partitions of one shard @returns those of them that have records */
  async trim(pass: Pass, partitions: readonly LedPartition[]): Promise<LedPartition[]> {
    const offsets = await mapConcurrent(partitions, pass.lanes, one =>
      orNothing(this.#broker.store.getOffsets(one, AS_UPKEEP)),
    )
    const found = await mapConcurrent(partitions, pass.lanes, (one, i) =>
      this.#dueIn(one, offsets[i]?.startOffset ?? 0),
    )
    const due = found.filter(one => one !== undefined)
    for (const some of jobsOf(due, pass, one => ({ ...one, extentCount: 1 }))) {
      await this.#rewrite(pass, some)
    }
    return partitions.filter((_, i) => offsets[i]?.startOffset !== offsets[i]?.nextOffset)
  }

  async #dueIn(partition: LedPartition, startOffset: number): Promise<Due | undefined> {
    if (startOffset === 0 || this.#tried.get(keyOf(partition)) === startOffset) return undefined
    const first = await orNothing(
      this.#broker.store.findByOffset(partition, startOffset, AS_UPKEEP),
    )
    if (first === undefined) return undefined
    const { baseOffset, lastOffset, sizeBytes } = first
    const share = (startOffset - baseOffset) / (lastOffset + 1 - baseOffset)
    const isDue = share >= 1 / 2 && share * sizeBytes >= DELETED_BYTES_MIN
    return isDue ? { partition, startOffset, sizeBytes } : undefined
  }

  #rewrite(pass: Pass, due: readonly Due[]): Promise<void> {
    return pass.pacedJob(async job => {
      const partitions = due.map(({ partition }) => partition)
      const rewrite = await Rewrite.begin(this.#broker, pass, job, partitions)
      const add = async ({ partition, startOffset }: Due): Promise<void> => {
        const first = await orNothing(
          this.#broker.store.findByOffset(partition, startOffset, AS_UPKEEP),
        )
        if (first !== undefined) rewrite.add(partition, [first], startOffset)
      }
      await mapConcurrent(due, pass.lanes, add)
      await rewrite.commit(false)
      if (this.#tried.size > TRIED_MAX) this.#tried.clear()
      for (const { partition, startOffset } of due) {
        if (!rewrite.failed.has(partition)) this.#tried.set(keyOf(partition), startOffset)
      }
    })
  }
}
