/**
 * The words of a memtable (memtable.ts), for its writer and its readers.
 *
 *   word  0      never used: address 0 means "nothing"
 *   word  1      words used (arena.ts). Readers may see an old number
 *   word  2      rows inserted. Readers may see an old number
 *   word  3      the node of the partition's row that was inserted last
 *   word  4      the node of an extent that was last put at the front of its list
 *   words 5..    the directory's list
 *   then         arena
 *
 * A list is { first node, last node, rows, address of its hash table or 0, its prefix's node in the
 * directory, its lanes }. Its first word is a link, as in a node: so a list's address can be used
 * as "the node before the first one".
 */
import { nodeWords } from './row-nodes.ts'
import { LANES_WORDS } from './skip-list.ts'

export const WORD = { used: 1, rows: 2, partition: 3, front: 4 } as const
export const LIST = { first: 0, last: 1, rows: 2, table: 3, node: 4, lanes: 5 } as const
export const LIST_WORDS: number = LIST.lanes + LANES_WORDS
export const DIRECTORY = 5
/** Another word here would lower the public `writeRoomMax`. */
export const RESERVED_WORDS: number = DIRECTORY + LIST_WORDS

/** Shorter lists are searched as fast without lanes. */
export const LANES_ROWS_MIN = 9

/** The most words that rows can take: each may begin a new list. */
export function wordsFor(rows: number, sizeBytes: number): number {
  // A new list takes a second node in the directory; a new version of a key takes less, a jump.
  // The prefix, the key and the value are padded: two words, and twice the bytes, cover that.
  const perRow = 2 * nodeWords(0, 0) + LIST_WORDS + 2
  return rows * perRow + (sizeBytes >>> 1)
}
