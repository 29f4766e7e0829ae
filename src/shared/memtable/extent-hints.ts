/**
 * One thread's hints for a partition's extents in one memtable. They name the memtable by number:
 * a reference would keep its memory. The fields are small integers, which V8 keeps in the object.
 *
 * Invariants
 *  1. Each address is 0, or a node or entry of the partition's list. Neither is ever moved or
 *     freed, so an old hint only leads to the wrong row, and that row says so.
 *  2. Only isAbove() is more than a hint. Each change of a list's least key changes the memtable's
 *     frontNode. The hints note that node only if the reader's snapshot has it: then the reader has
 *     seen all changes up to it, on any processor. While it stays, no later change is visible.
 */
import { KeyBuilder } from '../../codec/keys.ts'
import {
  entryAt,
  guessEntry,
  type ListMap,
  mapOf,
  NO_MAP,
  nodeAt,
  nodeNear,
  PART,
  PART_NUMBERS,
} from './list-map.ts'
import type { Memtable } from './memtable.ts'
import { numberKey, SearchKey } from './row-nodes.ts'

/** Guesses need only the low bits of offsets. */
const LOW = 2 ** 30
const LOW_MASK = LOW - 1
/** The high part of a key above all offsets. */
const ABOVE_ALL = 2 ** 23
const UNKNOWN = -1
const PARTS_FOR_A_MISS = 2

/** Scratch; lookups never nest. */
const keys = new KeyBuilder()
const search = new SearchKey()

export class ExtentHints {
  #memtable = 0
  /** The list's least key, and the memtable's frontNode when that was so. */
  #leastHigh = 0
  #leastLow = 0
  #front = UNKNOWN
  /** The map's last block, which most lookups need: from how far above the least key it is used. */
  #lastFrom = 0
  #lastDensity = 0
  #lastEntries = 0
  #lastRoom = 0
  /** The extent that was found last: its node, the next node, and the low bits of its range. */
  #node = 0
  #next = 0
  #base = 0
  #end = 0
  #map: ListMap = NO_MAP
  /** 0 when the memtable has no extent of the partition. */
  list = 0
  /** Searches that the map has failed. */
  #misses = 0
  #older: ExtentHints | undefined = undefined

  /** The hints for the next older memtable of the shard. */
  get older(): ExtentHints {
    this.#older ??= new ExtentHints()
    return this.#older
  }

  /**
   * Whether all keys that the memtable has for the partition at `sequence` are above the offset.
   * To be asked first: it turns the hints to this memtable.
   */
  isAbove(
    memtable: Memtable,
    partition: { readonly tp: Uint8Array },
    offset: number,
    sequence: number,
  ): boolean {
    if (this.#memtable === memtable.number) {
      if (offset >= this.#leastHigh * LOW + this.#leastLow) return false
      if (this.#front === memtable.frontNode) return true
    } else this.#turnTo(memtable)
    return offset < this.#findLeast(memtable, partition.tp, sequence)
  }

  #turnTo({ number }: Memtable): void {
    this.#memtable = number
    this.list = 0
    this.#map = NO_MAP
    this.#lastRoom = 0
    this.#misses = 0
    this.#node = 0
    this.#next = 0
  }

  #findLeast(memtable: Memtable, tp: Uint8Array, sequence: number): number {
    const { nodes, frontNode } = memtable
    this.#front = frontNode === 0 || nodes.sequenceOf(frontNode) <= sequence ? frontNode : UNKNOWN
    if (this.list === 0) {
      const prefix = keys.extentPrefix(tp)
      this.list = memtable.findList(search.set(prefix, 0, prefix.length))
    }
    const first = this.list === 0 ? 0 : memtable.firstNode(this.list)
    const least = first === 0 ? ABOVE_ALL * LOW : numberKey(memtable.arena.atomics, first)
    this.#leastHigh = (least / LOW) | 0
    this.#leastLow = least & LOW_MASK
    this.#noteLastPart()
    return least
  }

  /**
   * Where the search for an offset begins. Only a consumer at the end of the list costs a load from
   * the memtable.
   * @returns an entry for nodeFrom(); or a node, negated; or 0
   */
  guess(words: Int32Array, offset: number): number {
    const past = (offset - this.#base) & LOW_MASK
    const length = (this.#end - this.#base) & LOW_MASK
    if (past <= length && this.#node !== 0) {
      const node = past < length ? this.#node : this.#next || words[this.#node]
      if (node !== 0) return -node
    }
    const inLast = offset - (this.#leastHigh * LOW + this.#leastLow) - this.#lastFrom
    if (inLast < 0 || this.#lastRoom === 0) return guessEntry(this.#map, offset)
    return entryAt(
      this.#lastEntries,
      this.#lastRoom,
      (inLast + 0.5) * this.#lastDensity * (1 / LOW),
    )
  }

  /** The node that an entry from guess() leads to, or 0. */
  nodeFrom(words: Int32Array, entry: number, offset: number): number {
    return nodeAt(words, entry, offset) || nodeNear(words, this.#map, entry, offset)
  }

  /** @returns a number that the caller has to keep, or the compiler drops the loads */
  touch(): number {
    return this.#memtable ^ this.#lastFrom ^ this.#end
  }

  noteFound(words: Int32Array, node: number, baseOffset: number, lastOffset: number): void {
    this.#node = node
    this.#next = words[node]
    this.#base = baseOffset & LOW_MASK
    this.#end = (lastOffset + 1) & LOW_MASK
  }

  /**
   * The list's own search has found another node than the hints. A new map takes a load for each
   * part, so it waits until the misses have cost more. A place that is used once gets none.
   */
  noteMiss(memtable: Memtable): void {
    if (this.#misses++ * PARTS_FOR_A_MISS * PART_NUMBERS <= this.#map.length) return
    this.#misses = 0
    this.#map = mapOf(memtable, this.list)
    this.#noteLastPart()
  }

  #noteLastPart(): void {
    const map = this.#map
    const part = map.length - PART_NUMBERS
    this.#lastRoom = 0
    if (part < 0) return
    const from = map[part + PART.key] - (this.#leastHigh * LOW + this.#leastLow)
    if (from < 0 || from > LOW_MASK) return
    this.#lastFrom = from | 0
    this.#lastDensity = Math.min(map[part + PART.density] * LOW, LOW_MASK) | 0
    this.#lastEntries = map[part + PART.address] | 0
    this.#lastRoom = map[part + PART.room] | 0
  }
}
