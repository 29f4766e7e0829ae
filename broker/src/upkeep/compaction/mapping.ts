/** The first half of a compaction: finds the newest record of each key. */
import { AbortedRange } from '../../log/producers/aborted-range.ts'
import { RecordReader } from '../../protocol/record-reader.ts'
import { ObstacleError, openBatches } from './checked-batches.ts'
import type { KeyMap } from './key-map.ts'
import type { Mapped, MapTask } from './tasks.ts'

export function mapKeys(task: MapTask, map: KeyMap): Mapped {
  const { extents, from, bound, aborts } = task
  const aborted = new AbortedRange(from, bound, aborts)
  try {
    for (const extent of extents) {
      for (const { batch, records } of openBatches(extent, task)) {
        const { baseOffset } = batch
        if (batch.isControl || aborted.has(batch.producerId, baseOffset)) continue
        for (const reader = new RecordReader(batch, records); reader.next(); ) {
          const offset = baseOffset + reader.offsetDelta
          if (offset < from || offset >= bound || !reader.hasKey) continue
          if (!map.set(reader.key, offset)) return { bound: offset }
        }
      }
    }
    return { bound }
  } catch (error) {
    if (!(error instanceof ObstacleError)) throw error
    return { bound: error.obstacle.offset, obstacle: error.obstacle }
  }
}
