/**
 * Reads the blocks that have producers' rows, for a follower's rehearsal (rehearsal.ts). It finds
 * them by the tables' indexes and reads each only once, so the cost follows the new tables.
 */
import { APPEND_RESULT_PREFIX, producerKeyRange } from '../../codec/append-rows.ts'
import { hasPrefix, TP_BYTES } from '../../codec/keys.ts'
import { sideBySide } from '../../shared/tables/cold-read.ts'
import type { TableHandle } from '../../shared/tables/table-handle.ts'

/** Other calls of the worker wait while it reads a page. */
const PAGE_BLOCKS = 256

/** By block: 1 if it was read. */
const readBlocks = new WeakMap<TableHandle, Uint8Array>()

/** @returns false if blocks are left for another page @throws ColdRead */
export function readProducerBlocks(
  tables: readonly TableHandle[],
  partitions: readonly Uint8Array[],
): boolean {
  // Producers lie among the records of callers. A shard without appends must not fetch those.
  if (!tables.some(hasAppendResults)) return true
  const ranges = partitions.map(producerKeyRange)
  let blocksLeft = PAGE_BLOCKS
  sideBySide(tables, table => {
    const memory = table.open()
    const isRead = readBlocks.get(table) ?? new Uint8Array(memory.blockCount)
    readBlocks.set(table, isRead)
    const due = [...blocksOf(table, ranges)].filter(block => !isRead[block]).slice(0, blocksLeft)
    blocksLeft -= due.length
    sideBySide(due, block => {
      table.block(memory, block)
      isRead[block] = 1
    })
  })
  return blocksLeft > 0
}

/** Their rows sort behind all others. */
function hasAppendResults({ description }: TableHandle): boolean {
  return hasPrefix(description.greatestKey, APPEND_RESULT_PREFIX)
}

function blocksOf(table: TableHandle, ranges: readonly [Uint8Array, Uint8Array][]): Set<number> {
  const memory = table.open()
  const index = table.indexOf(memory)
  const blocks = new Set<number>()
  for (const [least, greatest] of ranges) {
    if (!table.mayHoldPrefix(least.subarray(0, 1 + TP_BYTES))) continue
    const last = Math.min(index.findBlock(greatest), memory.blockCount - 1)
    for (let block = index.findBlock(least); block <= last; block++) blocks.add(block)
  }
  return blocks
}
