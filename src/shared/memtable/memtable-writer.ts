/** Inserts rows into a memtable, in the memory order that memtable.ts describes. */
import { copyBytes } from '../../codec/bytes.ts'
import { directoryPrefixBytes, EXTENT_KEY_BYTES, isExtentKey, ROW_TYPE } from '../../codec/keys.ts'
import type { RowBatchReader } from '../../codec/row-batch.ts'
import type { Arena } from './arena.ts'
import type { BlockSummaries } from './block-summaries.ts'
import type { KeyTable } from './key-table.ts'
import { DIRECTORY, LANES_ROWS_MIN, LIST, LIST_WORDS, WORD, wordsFor } from './memtable-layout.ts'
import { currentExtent } from './replacements.ts'
import { NUMBER_DELETE_WORDS, nodeWords, numberKey, type RowNodes, SearchKey } from './row-nodes.ts'
import { RowSource } from './row-source.ts'
import { GROWTH_WORDS_MAX, type SkipList } from './skip-list.ts'

/** Every snapshot sees all prefixes, so searches of the directory ignore their sequence. */
const PREFIX_SEQUENCE = 1
/** The words that hasRoomFor() promises to the delete of an extent. */
const PROMISED_WORDS = wordsFor(1, EXTENT_KEY_BYTES)

/** Scratch: the base offsets of a run of deletes. */
const run = new Float64Array(256)

/** The parts and searches of a Memtable that its writer uses. */
interface WrittenMemtable {
  readonly arena: Arena
  readonly nodes: RowNodes
  readonly summaries: BlockSummaries
  findList(prefix: SearchKey): number
  listOf(prefixNode: number): number
  prefixNode(list: number): number
  firstNode(list: number): number
  seek(list: number, key: SearchKey, sequence: number): number
  seekBefore(list: number, key: SearchKey): number
}

export class MemtableWriter {
  readonly #memtable: WrittenMemtable
  readonly #arena: Arena
  readonly #nodes: RowNodes
  readonly #lanes: SkipList
  readonly #table: KeyTable
  readonly #words: Uint32Array
  readonly #source = new RowSource()
  readonly #key = new SearchKey()
  readonly #prefix = new SearchKey()
  readonly #otherKey = new SearchKey()
  /** Whether the arena has once had no room to enter a key into the lanes of its list. */
  #lacksKeys = false

  constructor(memtable: WrittenMemtable, lanes: SkipList, table: KeyTable) {
    this.#memtable = memtable
    this.#arena = memtable.arena
    this.#nodes = memtable.nodes
    this.#lanes = lanes
    this.#table = table
    this.#words = memtable.arena.words
  }

  /** Whether rows of these total sizes fit. To be asked for a batch before its first insert(). */
  hasRoomFor(rows: number, keyBytes: number, valueBytes: number): boolean {
    const needed = wordsFor(rows, keyBytes + valueBytes)
    if (this.#arena.freeWords < needed) return false
    this.#arena.promisedWords = needed
    return true
  }

  /**
   * Inserts one version of a row, and copies its bytes. Sequences never decrease, and one sequence
   * has a key once.
   * @returns false when the arena is full; the memtable is unchanged then
   */
  insert(
    keyBytes: Uint8Array,
    keyStart: number,
    keyLength: number,
    sequence: number,
    isDelete: boolean,
    valueBytes: Uint8Array,
    valueStart: number,
    valueLength: number,
  ): boolean {
    const prefixLength = directoryPrefixBytes(keyBytes, keyStart, keyLength)
    this.#key.set(keyBytes, keyStart + prefixLength, keyLength - prefixLength)
    const list = this.#findOrAddList(this.#prefix.set(keyBytes, keyStart, prefixLength))
    const valueAt = this.#source.show(valueBytes).start + valueStart
    const node = this.#insertRow(list, keyLength, sequence, isDelete, valueAt, valueLength)
    this.#table.flush()
    return node !== 0
  }

  /**
   * As insert(), for the rows of a batch whose sequences are above `after`.
   * @returns false when the arena is full; some of the rows may be inserted then
   */
  insertBatch(batch: RowBatchReader, after: number): boolean {
    const { view, start } = this.#source.show(batch.bytes)
    try {
      while (batch.next()) {
        const { keyStart, keyLength, sequence, isDelete, valueStart, valueLength } = batch
        if (sequence <= after) continue
        const keyAt = start + keyStart
        const valueAt = start + valueStart
        const prefixLength = directoryPrefixBytes(batch.bytes, keyStart, keyLength)
        const list = this.#findOrAddList(this.#prefix.setFrom(view, keyAt, prefixLength))
        this.#key.setFrom(view, keyAt + prefixLength, keyLength - prefixLength)
        const node = this.#insertRow(list, keyLength, sequence, isDelete, valueAt, valueLength)
        if (node === 0) return false
        if (isDelete && isExtentKey(batch.bytes[keyStart], keyLength)) {
          if (!this.#insertRun(list, node, batch.readDeleteRun(view, start, run))) return false
        }
      }
      return true
    } finally {
      this.#table.flush()
    }
  }

  /**
   * Inserts the deletes of `run`, which follow the delete `first`. Most belong right behind the one
   * before, and need no search. The memtable gets the same bytes as from single rows.
   * @returns false when the arena is full
   */
  #insertRun(list: number, first: number, length: number): boolean {
    const nodes = this.#nodes
    const words = this.#arena.atomics
    const sequence = nodes.sequenceOf(first)
    const rowsBefore = words[list + LIST.rows]
    let last = first
    for (let at = 0; at < length && last !== 0; at = words[list + LIST.rows] - rowsBefore) {
      this.#key.setNumber(run[at])
      last =
        this.#linkBehind(list, last, at, length) ||
        this.#insertRow(list, EXTENT_KEY_BYTES, sequence, true, 0, 0)
    }
    return last !== 0
  }

  /**
   * Links the first deletes of `run[from, to)`, if they belong right behind the key of `previous`.
   * #key is the first. Deletes raise no summary.
   * @returns the last new node; 0 if the first delete needs #insertRow()
   */
  #linkBehind(list: number, previous: number, from: number, to: number): number {
    const arena = this.#arena
    const nodes = this.#nodes
    const key = this.#key
    const lanes = list + LIST.lanes
    const hasRoom = arena.spareWords >= GROWTH_WORDS_MAX + run.length * NUMBER_DELETE_WORDS
    if (!hasRoom || this.#lacksKeys || this.#lanes.top(lanes) === 0) return 0
    const before = nodes.oldestVersion(previous)
    const next = nodes.next(before)
    if (next !== 0 && nodes.keyLength(next) !== key.length) return 0
    const nextKey = next === 0 ? Infinity : numberKey(arena.atomics, next)
    if (nextKey === run[from]) {
      const version = nodes.create(key, nodes.sequenceOf(previous), true, 0)
      nodes.setReplacement(version, nodes.replacementOf(previous))
      nodes.link(version, before, true)
      this.#countDeletes(list, 1)
      return version
    }
    let end = from
    while (end < to && run[end] < nextKey) end++
    const length = end === from ? 0 : this.#lanes.beginRun(lanes, key, end - from, next === 0)
    if (length === 0) return 0
    const first = nodes.linkRun(run, from, from + length, previous, before)
    const last = first + (length - 1) * NUMBER_DELETE_WORDS
    if (next === 0) this.#words[list + LIST.last] = last
    this.#lanes.addRun(lanes, first, length)
    this.#countDeletes(list, length)
    return last
  }

  #countDeletes(list: number, count: number): void {
    this.#arena.promisedWords = Math.max(0, this.#arena.promisedWords - count * PROMISED_WORDS)
    this.#words[list + LIST.rows] += count
    this.#words[WORD.rows] += count
  }

  /**
   * Inserts the row that has #key, and its value in #source.
   * @param list 0 if the arena had no room for it
   * @param keyLength with the list's prefix
   * @returns its node; 0 when the arena is full
   */
  #insertRow(
    list: number,
    keyLength: number,
    sequence: number,
    isDelete: boolean,
    valueAt: number,
    valueLength: number,
  ): number {
    const arena = this.#arena
    const key = this.#key
    const node = list === 0 ? 0 : this.#nodes.create(key, sequence, isDelete, valueLength)
    if (node === 0) return 0
    const valueStart = (node + nodeWords(key.length, 0)) * 4
    copyBytes(this.#source.view, valueAt, arena.data, valueStart, valueLength)
    arena.promisedWords = Math.max(0, arena.promisedWords - wordsFor(1, keyLength + valueLength))
    if (isDelete && this.#hasExtents(list)) this.#noteReplacement(list, node, sequence)
    this.#link(list, node, key)
    this.#words[WORD.rows]++
    return node
  }

  /** @param node the delete of #key, before its link */
  #noteReplacement(list: number, node: number, sequence: number): void {
    const put = currentExtent(this.#memtable, list, this.#memtable.seekBefore(list, this.#key))
    if (put !== 0 && this.#nodes.sequenceOf(put) === sequence) this.#nodes.setReplacement(node, put)
  }

  /** Puts a node into its list's chain, lanes and hash table. */
  #link(list: number, node: number, key: SearchKey): void {
    const nodes = this.#nodes
    const words = this.#arena.atomics
    const lanes = list + LIST.lanes
    const hasLanes = this.#lanes.top(lanes) !== 0
    const last = words[list + LIST.last]
    words[list + LIST.rows]++
    let older = 0
    if (last === 0 || nodes.compare(last, key) < 0) {
      nodes.link(node, last === 0 ? list : last, false)
      words[list + LIST.last] = node
      if (last === 0) this.#noteFront(list, node)
      if (hasLanes && this.#mayEnterKey()) this.#lanes.append(lanes, key, node)
    } else older = this.#linkWithin(list, node, key, hasLanes)
    if (words[list + LIST.table] !== 0) this.#table.put(list + LIST.table, key, node, older)
    else if (!hasLanes && words[list + LIST.rows] >= LANES_ROWS_MIN) this.#addLanes(list)
    if (this.#lanes.cutBlocks.length > 0) this.#noteCuts(list)
  }

  /**
   * Links a key that is not above the last one. Apart from #link(), so that V8 inlines an append.
   * @returns the key's newest node until now; 0 when the key is new
   */
  #linkWithin(list: number, node: number, key: SearchKey, hasLanes: boolean): number {
    const nodes = this.#nodes
    const lanes = list + LIST.lanes
    const first = this.#memtable.firstNode(list)
    // Such as the row of a partition's only producer. A new version changes no lane.
    if (this.#words[list + LIST.table] !== 0 && nodes.compare(first, key) === 0) {
      nodes.link(node, list, true)
      return first
    }
    // Lanes with all keys never mislead the writer, which then need not read the nodes' keys.
    const isExact = hasLanes && !this.#lacksKeys
    const before = isExact
      ? this.#lanes.before(lanes, key) || list
      : this.#memtable.seekBefore(list, key) || list
    const next = nodes.next(before)
    const isVersion = isExact ? this.#lanes.found(lanes, key) !== 0 : nodes.compare(next, key) === 0
    nodes.link(node, before, isVersion)
    if (before === list) this.#noteFront(list, node)
    if (hasLanes && !isVersion && this.#mayEnterKey()) this.#lanes.add(lanes, key, node)
    if (hasLanes && this.#hasExtents(list)) this.#memtable.summaries.noteInserted(list, node)
    return isVersion ? next : 0
  }

  #hasExtents(list: number): boolean {
    return this.#rowTypeOf(list) === ROW_TYPE.extent
  }

  #rowTypeOf(list: number): number {
    return list === DIRECTORY
      ? -1
      : this.#nodes.keyWordOr0(this.#memtable.prefixNode(list), 0) >>> 24
  }

  /** A node has become the first of its list, as each version of a partition's row does. */
  #noteFront(list: number, node: number): void {
    const type = this.#rowTypeOf(list)
    if (type === ROW_TYPE.extent) this.#words[WORD.front] = node
    else if (type === ROW_TYPE.partition) this.#words[WORD.partition] = node
  }

  #noteCuts(list: number): void {
    const blocks = this.#lanes.cutBlocks.splice(0)
    if (this.#hasExtents(list))
      for (const block of blocks) this.#memtable.summaries.noteCut(list, block)
  }

  /** Whether lanes have room for another key. Notes it if they have not. */
  #mayEnterKey(): boolean {
    if (this.#arena.spareWords >= GROWTH_WORDS_MAX) return true
    this.#lacksKeys = true
    return false
  }

  /** Gives a list its lanes and its hash table, if there is room. */
  #addLanes(list: number): void {
    if (this.#arena.spareWords < GROWTH_WORDS_MAX) return
    const nodes = this.#nodes
    const key = this.#otherKey
    const prefix = this.#memtable.prefixNode(list)
    const hasNumbers = prefix !== 0 && nodes.keyWord(prefix, 0) >>> 24 < ROW_TYPE.object
    this.#lanes.create(
      list + LIST.lanes,
      nodes.keyLength(this.#memtable.firstNode(list)),
      hasNumbers,
    )
    let table = hasNumbers ? 0 : this.#table.create()
    // The newest version of a key comes first in the chain.
    for (let newest = this.#memtable.firstNode(list); newest !== 0; ) {
      const oldest = nodes.oldestVersion(newest)
      nodes.keyInto(newest, key)
      if (this.#mayEnterKey()) this.#lanes.append(list + LIST.lanes, key, oldest)
      if (table !== 0) table = this.#table.putUnseen(table, key, newest)
      newest = nodes.next(oldest)
    }
    Atomics.store(this.#arena.atomics, list + LIST.table, table)
  }

  #findOrAddList(prefix: SearchKey): number {
    return this.#memtable.findList(prefix) || this.#addList(prefix)
  }

  #addList(prefix: SearchKey): number {
    const node = this.#nodes.create(prefix, PREFIX_SEQUENCE, false, LIST_WORDS * 4)
    if (node === 0) return 0
    const list = this.#memtable.listOf(node)
    this.#words[list + LIST.node] = node
    this.#link(DIRECTORY, node, prefix)
    // A later row of the batch may look the list up.
    this.#table.flush()
    return list
  }
}
