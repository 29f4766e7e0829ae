/**
 * The lanes that make a list of a memtable a blocked skip list (Luo et al., "Bridging
 * Cache-Friendliness and Concurrency: A Locality-Optimized In-Memory B-Skiplist"). Each lane is a
 * chain of blocks (lane-blocks.ts). A search goes right while the next block begins below its key,
 * and then down.
 *
 *   lanes  { first block of the top lane, last block of lane 0, length of all keys or VARIED }
 *
 * Invariants
 *  1. The keys of a lane ascend. Only its first block may be empty.
 *  2. Lane 0 has every key that was added. A key of height h is also in the lanes 1 to h, and
 *     begins a block in the lanes below h.
 *  3. A key gets its height when it is added: by a seeded coin, or at the end of the list by count,
 *     so that appended keys leave full blocks behind them.
 *  4. A full block overflows into a new one to its right, and no lane above changes. No block
 *     leaves its lane; only a list's single block may be replaced by a larger copy.
 *
 * Threads: one writer adds keys while any thread searches. Each move of a search goes right or
 * down, so it ends. Beside the writer it may give 0 or a wrong node, but always one of the list.
 * The reader compares that node's own key, and goes on along the chain of rows (memtable.ts).
 *
 * Memory order: a block's words come before its address in `top`, by Atomics.store. Only the writer
 * reads the last block. The length of keys is a hint.
 */
import {
  blockWords,
  LaneBlocks,
  NUMBER_ENTRY_WORDS,
  OTHER_ENTRY_WORDS,
  UPPER_ENTRY_WORDS,
} from './lane-blocks.ts'
import type { RowNodes, SearchKey } from './row-nodes.ts'

const LANES = { top: 0, lastBlock: 1, keyLength: 2 } as const
/** The words that a list keeps for its lanes. They are 0 while it has none. */
export const LANES_WORDS = 3
const VARIED = 0xffffffff

const HEIGHT_MAX = 3
/** The coin promotes one of 2^5 keys, so that few blocks overflow. */
const COIN_BITS = 5
const COIN_SEED = 0x2545f491
const ROOM_LEAST = 16
const ROOM = 64
/** Blocks of appended keys have more room, up to so many words: their entries are not moved. */
const APPENDED_WORDS_MAX = 1000
/** So many entries after the last key added are looked at first for the next one. */
const NEAR_ENTRIES = 12

/** The most words of the arena that one more key can take: two blocks in each lane above 0. */
export const GROWTH_WORDS_MAX: number =
  blockWords(APPENDED_WORDS_MAX + OTHER_ENTRY_WORDS, 1) +
  2 * HEIGHT_MAX * blockWords(ROOM + 1, UPPER_ENTRY_WORDS)

export class SkipList {
  /** The blocks that append() and add() have cut, lower lanes first. The caller empties it. */
  readonly cutBlocks: number[] = []
  readonly #blocks: LaneBlocks
  readonly #words: Uint32Array
  readonly #atomics: Int32Array
  /** The path of the last search: in each lane, a block and how many of its keys are below. */
  readonly #path = new Int32Array(HEIGHT_MAX + 1)
  readonly #places = new Int32Array(HEIGHT_MAX + 1)
  /** The lanes of the last search, if a key was added there since and the path is still right. */
  #finger = 0
  #coin = COIN_SEED

  constructor(nodes: RowNodes) {
    this.#blocks = new LaneBlocks(nodes)
    this.#words = nodes.arena.words
    this.#atomics = nodes.arena.atomics
  }

  // -------------------------------------------------------------- any thread

  /** The first block of the top lane; 0 when the list has no lanes. */
  top(lanes: number): number {
    return this.#words[lanes + LANES.top]
  }

  /** The oldest node of the last key below `key`; 0 when there is none. */
  before(lanes: number, key: SearchKey): number {
    const blocks = this.#blocks
    const isOfOneLength = key.length === this.#words[lanes + LANES.keyLength]
    if (lanes === this.#finger && this.#moveFinger(key, isOfOneLength)) {
      return blocks.target(this.#path[0], this.#places[0] - 1)
    }
    this.#finger = 0
    // Beside the writer a search may end above lane 0: found() must not use an older path then.
    this.#path[0] = 0
    let block = this.top(lanes)
    while (block !== 0) {
      let place = blocks.countBelow(block, key, isOfOneLength)
      while (place >= blocks.count(block) && blocks.next(block) !== 0) {
        const next = blocks.next(block)
        const further = blocks.countBelow(next, key, isOfOneLength)
        if (further === 0) break
        block = next
        place = further
      }
      const lane = blocks.lane(block)
      this.#path[lane] = block
      this.#places[lane] = place
      block = blocks.targetBefore(block, place)
      if (lane === 0) break
    }
    return block
  }

  /** The oldest node of `key`; 0 when it is not there. */
  at(lanes: number, key: SearchKey): number {
    this.before(lanes, key)
    return this.found(lanes, key)
  }

  /** As at(), for the key for which before() was called last. */
  found(lanes: number, key: SearchKey): number {
    const blocks = this.#blocks
    let block = this.#path[0]
    let place = this.#places[0]
    if (block !== 0 && place >= blocks.count(block)) {
      block = blocks.next(block)
      place = 0
    }
    const isOfOneLength = key.length === this.#words[lanes + LANES.keyLength]
    if (block === 0 || blocks.compare(block, place, key, isOfOneLength) !== 0) return 0
    return blocks.target(block, place)
  }

  /**
   * The rows of a batch come in the order of their keys. So a key often belongs into the same block
   * as the one before, a few entries later.
   * @returns whether the path now leads to the key
   */
  #moveFinger(key: SearchKey, isOfOneLength: boolean): boolean {
    const blocks = this.#blocks
    const block = this.#path[0]
    const from = this.#places[0]
    const to = Math.min(blocks.count(block) - 1, from + NEAR_ENTRIES)
    if (blocks.compare(block, to, key, isOfOneLength) < 0) return false
    let place = from
    while (blocks.compare(block, place, key, isOfOneLength) < 0) place++
    this.#places[0] = place
    return place > from
  }

  // -------------------------------------------------------------- writer only

  /**
   * Gives a list its lowest lane, empty. As append() and add(), it needs GROWTH_WORDS_MAX words.
   * @param keyLength of the list's first key
   * @param hasNumbers the list is one whose keys are numbers of 8 bytes
   */
  create(lanes: number, keyLength: number, hasNumbers: boolean): void {
    const entryWords = hasNumbers ? NUMBER_ENTRY_WORDS : OTHER_ENTRY_WORDS
    const block = this.#blocks.create(ROOM_LEAST, entryWords, 0, 0)
    this.#words[lanes + LANES.lastBlock] = block
    this.#words[lanes + LANES.keyLength] = keyLength
    Atomics.store(this.#atomics, lanes + LANES.top, block)
  }

  /** Adds a key that comes after all others. */
  append(lanes: number, key: SearchKey, node: number): void {
    const blocks = this.#blocks
    this.#noteLength(lanes, key)
    const last = this.#words[lanes + LANES.lastBlock]
    const count = blocks.count(last)
    if (count < blocks.room(last)) blocks.insert(last, count, node, key)
    else this.#appendToFull(lanes, key, node, last)
  }

  #appendToFull(lanes: number, key: SearchKey, node: number, last: number): void {
    const blocks = this.#blocks
    const count = blocks.count(last)
    this.before(lanes, key)
    const roomMax = Math.floor(APPENDED_WORDS_MAX / blocks.entryWords(last))
    const room = Math.min(roomMax, 2 * count)
    if (last === this.top(lanes) && count < roomMax) {
      blocks.insert(this.#grow(lanes, room), count, node, key)
      return
    }
    const heightMax = Math.min(blocks.lane(this.top(lanes)) + 1, HEIGHT_MAX)
    let height = 1
    while (height < heightMax && this.#isFull(this.#path[height])) height++
    this.#enter(lanes, key, node, height, room)
  }

  /** Adds a new key, for which before() was called last. */
  add(lanes: number, key: SearchKey, node: number): void {
    this.#noteLength(lanes, key)
    const block = this.#path[0]
    const room = this.#blocks.room(block)
    if (room < ROOM && this.#isFull(block) && block === this.top(lanes)) {
      this.#path[0] = this.#grow(lanes, 2 * room)
    }
    const height = this.#toss()
    this.#enter(lanes, key, node, height === 0 ? 0 : Math.min(height, this.#heightMax(lanes)), ROOM)
  }

  /**
   * Prepares addRun() for new numbers from `key` on, between which the list has no key. The run
   * ends where its block is full or the coin promotes a key, so the lanes are those of single keys.
   * @param isAtEnd the keys come after all others
   * @returns how many of them addRun() must get, perhaps 0
   */
  beginRun(lanes: number, key: SearchKey, wanted: number, isAtEnd: boolean): number {
    this.before(lanes, key)
    const block = this.#path[0]
    const fitting = Math.min(wanted, this.#blocks.room(block) - this.#blocks.count(block))
    if (isAtEnd) return fitting
    for (let length = 0; length < fitting; length++) {
      const coin = this.#coin
      if (this.#toss() === 0) continue
      // add() repeats this toss.
      this.#coin = coin
      return length
    }
    return fitting
  }

  /** Adds the nodes of RowNodes.linkRun(). */
  addRun(lanes: number, firstNode: number, length: number): void {
    this.#blocks.insertRun(this.#path[0], this.#places[0], firstNode, length)
    this.#places[0] += length - 1
    this.#finger = lanes
  }

  /** A list gets one more lane only when its top lane is long enough to be worth skipping. */
  #heightMax(lanes: number): number {
    const lane = this.#blocks.lane(this.top(lanes))
    const isLong = this.#blocks.count(this.#path[lane]) >= ROOM / 2
    return isLong && lane < HEIGHT_MAX ? lane + 1 : lane
  }

  /** A height, by xorshift. */
  #toss(): number {
    let coin = this.#coin
    coin ^= coin << 13
    coin ^= coin >>> 17
    coin ^= coin << 5
    this.#coin = coin
    return (Math.clz32(coin) / COIN_BITS) | 0
  }

  /**
   * Enters a key along the path, from lane 0 up: a reader never comes down to a block that is not
   * in its lane yet.
   * @param room of a block that the key begins in lane 0
   */
  #enter(lanes: number, key: SearchKey, node: number, height: number, room: number): void {
    const blocks = this.#blocks
    if (height > 0) this.#addLanes(lanes, height)
    let target = node
    for (let lane = 0; lane < height; lane++) {
      const block = this.#path[lane]
      const place = this.#places[lane]
      const least = blocks.count(block) - place + 1
      const right = blocks.copy(block, place, Math.max(least, lane === 0 ? room : ROOM))
      blocks.insert(right, 0, target, key)
      this.#cut(lanes, block, place, right)
      target = right
    }
    const block = this.#path[height]
    const isFull = this.#isFull(block)
    if (isFull) this.#overflow(lanes, block, this.#places[height], target, key)
    else blocks.insert(block, this.#places[height], target, key)
    this.#finger = height === 0 && !isFull ? lanes : 0
  }

  /** Puts empty lanes on top, up to `height`. */
  #addLanes(lanes: number, height: number): void {
    const blocks = this.#blocks
    for (let lane = blocks.lane(this.top(lanes)) + 1; lane <= height; lane++) {
      const below = this.top(lanes)
      const hasNumbers = blocks.entryWords(below) === NUMBER_ENTRY_WORDS
      const entryWords = hasNumbers ? NUMBER_ENTRY_WORDS : UPPER_ENTRY_WORDS
      this.#path[lane] = blocks.create(ROOM, entryWords, lane, below)
      this.#places[lane] = 0
      Atomics.store(this.#atomics, lanes + LANES.top, this.#path[lane])
    }
  }

  /** Moves half of a full block into a new one to its right, and inserts an entry. */
  #overflow(lanes: number, block: number, place: number, target: number, key: SearchKey): void {
    const blocks = this.#blocks
    const count = blocks.count(block)
    const half = count >> 1
    const right = blocks.copy(block, half, Math.max(ROOM, count - half + 1))
    this.#cut(lanes, block, half, right)
    if (place > half) blocks.insert(right, place - half, target, key)
    else blocks.insert(block, place, target, key)
  }

  #cut(lanes: number, block: number, count: number, right: number): void {
    this.#blocks.cut(block, count, right)
    this.cutBlocks.push(block)
    if (this.#words[lanes + LANES.lastBlock] === block) this.#words[lanes + LANES.lastBlock] = right
  }

  /**
   * Replaces the first block of a list that has no other lane with a larger copy. So a short list
   * takes little memory, and one of some hundred appended keys is still a single block.
   */
  #grow(lanes: number, room: number): number {
    const block = this.top(lanes)
    const grown = this.#blocks.copy(block, 0, room)
    if (this.#words[lanes + LANES.lastBlock] === block) this.#words[lanes + LANES.lastBlock] = grown
    Atomics.store(this.#atomics, lanes + LANES.top, grown)
    this.#finger = 0
    return grown
  }

  #isFull(block: number): boolean {
    return this.#blocks.count(block) === this.#blocks.room(block)
  }

  #noteLength(lanes: number, key: SearchKey): void {
    const at = lanes + LANES.keyLength
    if (key.length !== this.#words[at]) this.#words[at] = VARIED
  }
}
