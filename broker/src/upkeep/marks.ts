/**
 * The rows in which rules note how far they have got (docs/inside/broker.md): a version byte, then
 * JSON. A mark only saves work. One that is missing or cannot be used makes its rule begin at the
 * start.
 */
import type { Metastore, Partition } from 'waymark'
import { roomOfRow } from '../base/write-room.ts'
import { unfenced } from '../topics/writes.ts'
import type { RuleName } from './parts.ts'
import { STALE_UPKEEP } from './read-options.ts'

const MARK_ROWS = 'upkeep'
/** A rule writes its mark of a shard when that saves the next leader so many rows. */
export const MARKED_ROWS_MIN = 1000
const VERSION = 1

export function encodeMark(mark: unknown): Buffer {
  return Buffer.concat([Uint8Array.of(VERSION), Buffer.from(JSON.stringify(mark))])
}

export function decodeMark<T>(value: Uint8Array | undefined): T | undefined {
  return value?.[0] === VERSION ? JSON.parse(Buffer.from(value).toString('utf8', 1)) : undefined
}

/** From this node's replica: an older mark is as right as the newest. */
export async function readMark<T>(
  partition: Partition,
  rule: RuleName,
): Promise<Partial<T> | undefined> {
  return decodeMark(await partition.records(MARK_ROWS).get(rule, STALE_UPKEEP))
}

/** A mark that is too large for the store's memtables is not written. */
export async function writeMark<T>(
  store: Metastore,
  partition: Partition,
  rule: RuleName,
  mark: T,
): Promise<void> {
  const value = encodeMark(mark)
  if (roomOfRow(rule.length + value.length) > store.writeRoomMax) return
  await unfenced.putMark(partition.records(MARK_ROWS), rule, value)
}
