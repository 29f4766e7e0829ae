/** The keys of skip-list-threads.test.ts, which the writer and its readers make alike. */
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { shuffled } from '../random.ts'
import { topicPartition } from './row-keys.ts'

export const LISTS = 40
export const KEYS_A_LIST = 3000
/** Words that the threads share: rows inserted, and searches made. */
export const PROGRESS = { rows: 0, searches: 1 } as const

export interface GrowingListsData {
  memory: SharedArrayBuffer
  progress: Int32Array
}

const builder = new KeyBuilder()
const TOPIC = new Uint8Array(16).fill(7)
const KIND = Buffer.from('kind')

/** Keys ascend with their rank. Those of records share more or fewer words from block to block. */
export function keyOfRank(list: number, rank: number): Uint8Array {
  const tp = topicPartition(TOPIC, list)
  if (list % 2 === 0) return builder.extent(tp, rank * 3)
  const key = Buffer.alloc(28 + (rank % 3))
  key.writeUInt32BE(rank >> 7, 0)
  key.writeUInt32BE(rank, 24)
  return builder.record(tp, KIND, key)
}

/** The ranks of a list's keys in the order in which they are inserted. */
export function ranksOf(list: number): number[] {
  const ranks = Array.from({ length: KEYS_A_LIST }, (_, rank) => rank)
  if (list % 5 === 0) return ranks
  return list % 5 === 1 ? ranks.reverse() : shuffled(ranks, list)
}
