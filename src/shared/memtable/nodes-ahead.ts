/**
 * Loads a memtable's nodes before a walk over all of them reaches them. A chain gives one address
 * after the other, and each load would wait for memory. Lane 0 of a list gives many at once. Short
 * lists have no lanes, so the chains of several are followed concurrently.
 *
 * Invariant: this only loads, and the walk takes nothing from it. So it may be ahead or behind, as
 * when the lanes lack keys.
 */
import { LaneBlocks } from './lane-blocks.ts'
import type { Memtable } from './memtable.ts'
import { LANES_ROWS_MIN } from './memtable-layout.ts'
import { touchNode } from './row-nodes.ts'

/** The nodes of so many keys stay in the processor's nearer caches until the walk has them. */
const KEYS_AHEAD = 256
const LISTS_AHEAD = 32

/** Scratch. */
const found = new Int32Array(KEYS_AHEAD)
/** Never read. Writing here keeps the compiler from dropping the loads. */
const touched = new Int32Array(1)

export class NodesAhead {
  readonly #memtable: Memtable
  readonly #lists: LowestLane
  readonly #keys: LowestLane
  /** So many more lists, and keys of the present list, are loaded. */
  #listsLeft = 0
  #keysLeft = 0

  constructor(memtable: Memtable) {
    this.#memtable = memtable
    this.#lists = new LowestLane(memtable)
    this.#keys = new LowestLane(memtable)
    this.#lists.open(memtable.topOfDirectory)
  }

  /** The walk enters the directory's next list. */
  enterList(list: number): void {
    if (--this.#listsLeft <= 0) this.#listsLeft = this.#loadLists()
    this.#keys.open(this.#memtable.topBlock(list))
    this.#keysLeft = this.#keys.load(KEYS_AHEAD)
  }

  /** The walk leaves a key of the present list. */
  passKey(): void {
    if (--this.#keysLeft === 0) this.#keysLeft = this.#keys.load(KEYS_AHEAD)
  }

  #loadLists(): number {
    const memtable = this.#memtable
    const words = memtable.arena.atomics
    const count = this.#lists.load(LISTS_AHEAD)
    let short = 0
    for (let i = 0; i < count; i++) {
      const list = memtable.listOf(found[i])
      if (memtable.topBlock(list) === 0) found[short++] = list
    }
    let loaded = 0
    for (let step = 1; step < LANES_ROWS_MIN; step++) {
      // A chain that has ended stays at word 0, which is 0.
      for (let i = 0; i < short; i++) {
        found[i] = words[found[i]]
        loaded ^= touchNode(words, found[i])
      }
    }
    touched[0] = loaded
    return count
  }
}

/** A place in lane 0 of a list. */
class LowestLane {
  readonly #blocks: LaneBlocks
  readonly #words: Int32Array
  #block = 0
  #place = 0

  constructor({ nodes, arena }: Memtable) {
    this.#blocks = new LaneBlocks(nodes)
    this.#words = arena.atomics
  }

  /** @param top the first block of the list's top lane, or 0 */
  open(top: number): void {
    this.#block = this.#blocks.firstOfLane0(top)
    this.#place = 0
  }

  /** Loads the next nodes, and leaves them in `found`. @returns how many */
  load(countMax: number): number {
    const blocks = this.#blocks
    let count = 0
    while (this.#block !== 0 && count < countMax) {
      const block = this.#block
      const end = Math.min(blocks.count(block), this.#place + countMax - count)
      for (let place = this.#place; place < end; place++)
        found[count++] = blocks.target(block, place)
      this.#place = count < countMax ? 0 : end
      if (count < countMax) this.#block = blocks.next(block)
    }
    const words = this.#words
    let loaded = 0
    for (let i = 0; i < count; i++) loaded ^= touchNode(words, found[i])
    touched[0] = loaded
    return count
  }
}
