/**
 * What one thread knows of a partition's extents in one memtable. It knows the memtable by number:
 * a reference would keep its memory. All numbers are small integers, which V8 keeps in the object.
 *
 * Invariants
 *  1. Each address is 0, or a node or block of the partition's list. Neither is ever moved or
 *     freed, so an old hint only leads to the wrong row, and that row says so.
 *  2. Only isAbove() is more than a hint. The least key of a list changes only with the memtable's
 *     frontNode. That is noted only if the reader's snapshot has it, and so all earlier ones. A
 *     reader with a later snapshot finds another frontNode if one is visible to it.
 */
import { KeyBuilder } from '../../codec/keys.ts'
import { entryNear, type SearchNotes } from './lane-blocks.ts'
import { LIST, type Memtable } from './memtable.ts'
import { SearchKey } from './row-nodes.ts'
import { LANES } from './skip-list.ts'

/** Guesses need only the low bits of offsets. */
const LOW = 2 ** 30
const LOW_MASK = LOW - 1
/** The high part of a key above all offsets. */
const ABOVE_ALL = 2 ** 23
const UNKNOWN = -1

/** Scratch; lookups never nest. */
const keys = new KeyBuilder()
const search = new SearchKey()

export class ExtentHints implements SearchNotes {
  #memtable = 0
  /** The list's least key, and the memtable's frontNode when that was so. */
  #leastHigh = 0
  #leastLow = 0
  #front = UNKNOWN
  /** Where a search of the list's lanes begins; 0 when it has none. */
  top = 0
  /** Entries of lane 0 for LOW offsets, in the block that was searched last. */
  density = 0
  /** The extent that was found last: its node, the next node, and the low bits of its range. */
  #node = 0
  #next = 0
  #base = 0
  #end = 0
  /** 0 when the memtable has no extent of the partition. */
  list = 0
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
    this.top = 0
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
    if (first !== 0) this.top = memtable.topBlock(this.list)
    const least = first === 0 ? ABOVE_ALL * LOW : nodes.numberKey(first)
    this.#leastHigh = (least / LOW) | 0
    this.#leastLow = least & LOW_MASK
    return least
  }

  /** The node of an offset in the extent that was found last, or right behind it; else 0. */
  recent(words: Int32Array, offset: number): number {
    const past = (offset - this.#base) & LOW_MASK
    const length = (this.#end - this.#base) & LOW_MASK
    if (past > length || this.#node === 0) return 0
    return past < length ? this.#node : this.#next || words[this.#node]
  }

  noteFound(words: Int32Array, node: number, baseOffset: number, lastOffset: number): void {
    this.#node = node
    this.#next = words[node]
    this.#base = baseOffset & LOW_MASK
    this.#end = (lastOffset + 1) & LOW_MASK
  }

  /** The search may have begun below a new top lane. */
  noteStepRight(words: Int32Array): void {
    this.top = words[this.list + LIST.lanes + LANES.top]
  }

  noteDensity(entries: number): void {
    this.density = (entries * LOW_MASK) & LOW_MASK
  }

  /** The low bits of the key that the first block of each lane begins with. */
  get firstKey(): number {
    return this.#leastLow
  }

  /**
   * Where a block of lane 0 will have the offset, if its extents are as long as the last block's.
   * @param firstKey at least the low bits of the block's first key
   */
  entryAhead(block: number, firstKey: number, offset: number): number {
    return entryNear(block, ((((offset - firstKey) & LOW_MASK) * this.density) / LOW) | 0)
  }
}
