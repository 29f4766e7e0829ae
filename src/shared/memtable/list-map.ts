/**
 * One thread's map of a list of numbers: where the blocks of lane 0 are, and how their keys rise.
 * With it a search skips the upper lanes and the head of its block, and guesses its entry.
 *
 * A map is an array with a part for each block: { first key, entries for each number, address of
 * the first entry, room }. In a list without lanes each node is a part: { key, 0, node, 0 }.
 *
 * Invariant: however old the map is, a search stays within the room of a block, and so gives 0 or a
 * node of the list (lane-blocks.ts). It also finds entries that were appended since.
 */
import { LaneBlocks, NUMBER_ENTRY_WORDS } from './lane-blocks.ts'
import type { Memtable } from './memtable.ts'
import { LANES_ROWS_MIN } from './memtable-layout.ts'
import { numberKey } from './row-nodes.ts'

export type ListMap = readonly number[]

export const PART = { key: 0, density: 1, address: 2, room: 3 } as const
export const PART_NUMBERS = 4
const TWO_32 = 4294967296

/** Scratch. The fraction makes V8 keep all maps as arrays of doubles, also the empty one. */
const parts: number[] = [0.5]
export const NO_MAP: ListMap = parts.slice(0, 0)

export function mapOf(memtable: Memtable, list: number): ListMap {
  const { nodes } = memtable
  const blocks = new LaneBlocks(nodes)
  const top = memtable.topBlock(list)
  let length = 0
  if (top === 0) {
    let node = memtable.firstNode(list)
    for (; node !== 0 && length < LANES_ROWS_MIN * PART_NUMBERS; node = nodes.next(node)) {
      length = addPart(length, numberKey(memtable.arena.atomics, node), 0, node, 0)
    }
  }
  for (let block = blocks.firstOfLane0(top); block !== 0; block = blocks.next(block)) {
    const count = blocks.count(block)
    if (count === 0) continue
    const first = blocks.firstNumber(block)
    const span = blocks.lastNumber(block) - first
    // A new last block will fill as the one before it has.
    const before = length === 0 ? 0 : parts[length - PART_NUMBERS + PART.density]
    const density = span > 0 ? (count - 1) / span : before
    length = addPart(length, first, density, blocks.entries(block), blocks.room(block))
  }
  return parts.slice(0, length)
}

function addPart(at: number, key: number, density: number, address: number, room: number): number {
  parts[at + PART.key] = key
  parts[at + PART.density] = density
  parts[at + PART.address] = address
  parts[at + PART.room] = room
  return at + PART_NUMBERS
}

/**
 * Where a search for the last key at or below a number begins, without a load from the memtable.
 * @returns the address of an entry that has another one behind it; or a node, negated; or 0
 */
export function guessEntry(map: ListMap, wanted: number): number {
  if (map.length === 0) return 0
  const part = partOf(map, wanted)
  const address = map[part + PART.address] | 0
  const room = map[part + PART.room] | 0
  if (room === 0) return -address | 0
  return entryAt(address, room, (wanted + 0.5 - map[part + PART.key]) * map[part + PART.density])
}

/** The entry at a guessed place of a block, but never the last one that it has room for. */
export function entryAt(entries: number, room: number, place: number): number {
  return entries + NUMBER_ENTRY_WORDS * (place < 0 ? 0 : place < room - 2 ? place | 0 : room - 2)
}

function partOf(map: ListMap, wanted: number): number {
  let low = 0
  for (let count = map.length >> 2; count > 1; count -= count >> 1) {
    const middle = low + (count >> 1) * PART_NUMBERS
    // Without a branch, which the processor would guess wrong half of the time.
    low += (middle - low) & -Number(map[middle] <= wanted)
  }
  return low
}

/**
 * Loads what nodeAt() reads.
 * @returns a number that the caller has to keep, or the compiler drops the loads
 */
export function touchEntry(words: Int32Array, entry: number): number {
  return words[entry] ^ words[entry + 2 * NUMBER_ENTRY_WORDS - 1]
}

/** The entry's node if the number is between its key and the next one; else 0. */
export function nodeAt(words: Int32Array, entry: number, wanted: number): number {
  const isRight = keyAt(words, entry) <= wanted && keyAt(words, entry + NUMBER_ENTRY_WORDS) > wanted
  return isRight ? words[entry] : 0
}

function keyAt(words: Int32Array, entry: number): number {
  return words[entry + 1] * TWO_32 + (words[entry + 2] >>> 0)
}

/**
 * The node of the last key at or below a number, or 0. Corrects a guessed entry by the key that is
 * there, goes on in growing steps, and then bisects.
 */
export function nodeNear(words: Int32Array, map: ListMap, guess: number, wanted: number): number {
  const part = partOf(map, wanted)
  const entries = map[part + PART.address] | 0
  let low = -1
  let high = map[part + PART.room] | 0
  const off = words[guess] === 0 ? 0 : (wanted - keyAt(words, guess)) * map[part + PART.density]
  const better = (guess - entries) / NUMBER_ENTRY_WORDS + off
  let place = better < 0 ? 0 : better < high ? better | 0 : high - 1
  for (let step = 1; high - low > 1; step <<= 1) {
    if (place <= low || place >= high) step = 0
    if (step === 0) place = (low + high) >> 1
    const entry = entries + place * NUMBER_ENTRY_WORDS
    // Entries that were never written have no target.
    if (words[entry] !== 0 && keyAt(words, entry) <= wanted) {
      low = place
      place += step
    } else {
      high = place
      place -= step
    }
  }
  return low < 0 ? 0 : words[entries + low * NUMBER_ENTRY_WORDS]
}
