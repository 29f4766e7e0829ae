/** The cleaning state of a partition. */
import { type CleaningRow, decodeCleaning } from '../../codec/rows.ts'
import type { ShardView } from '../view/shard-view.ts'
import { readKeys } from './read.ts'

export function cleaningOf(view: ShardView, tp: Uint8Array): CleaningRow {
  const key = readKeys.cleaning(tp)
  const value = view.get(key)
  return value === undefined ? { cleaned: [], tombstones: [] } : decodeCleaning(key, value)
}
