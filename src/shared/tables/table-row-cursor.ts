/** A cursor over a table at a snapshot. */
import type { ByteWriter } from '../../codec/bytes.ts'
import { hasPrefix, KeyBuilder, keyNumber, keyTopicPartition } from '../../codec/keys.ts'
import { baseOffsetOf, shapeOf, walkRow } from '../../codec/table/extent-block.ts'
import { type OpenPage, putRun } from '../../codec/table/record-runs.ts'
import type { TableCursor } from '../../codec/table/table-cursor.ts'
import type { ExtentWalk, RowCursor } from '../memtable/row-cursor.ts'
import { rowVisits } from '../memtable/row-visits.ts'
import { ScanBounds } from '../memtable/scan-bounds.ts'
import type { TableMemory } from './table-memory.ts'

const keys = new KeyBuilder()

export class TableRowCursor implements RowCursor {
  readonly memory: TableMemory
  readonly #cursor: TableCursor
  #sequence = 0
  #isValid = false
  #bounds = ScanBounds.ALL
  /** The row's key, if #hasKey. */
  #key: Uint8Array = new Uint8Array(0)
  #hasKey = false
  /** All keys of this block begin with the prefix of hasPrefix(). */
  #blockWithPrefix = -1

  constructor(cursor: TableCursor, memory: TableMemory) {
    this.#cursor = cursor
    this.memory = memory
  }

  begin(sequence: number, bounds: ScanBounds): void {
    this.#bounds = bounds
    this.#sequence = sequence
    this.#isValid = false
    this.#blockWithPrefix = -1
  }

  /** Lets go of the block. The cursor is not valid any more. */
  release(): void {
    this.#cursor.release()
    this.#isValid = false
  }

  get valid(): boolean {
    return this.#isValid
  }

  get sequence(): number {
    return this.#cursor.sequence
  }

  seek(key: Uint8Array): void {
    // A move that throws leaves the cursor invalid, not at the old row.
    this.#isValid = false
    this.#cursor.seekGE(key)
    this.#settleForward()
  }

  seekBefore(key: Uint8Array): void {
    this.#isValid = false
    this.#cursor.seekLT(key)
    this.#settleBackward()
  }

  next(): void {
    this.#isValid = false
    this.#cursor.nextKey()
    this.#settleForward()
  }

  prev(): void {
    const key = this.key()
    this.#isValid = false
    this.#cursor.prevKey(key)
    this.#settleBackward()
  }

  walkExtents(walk: ExtentWalk, limit: number): boolean {
    return this.#cursor.inBlock.isPacked ? this.#walkPack(walk, limit) : this.#walkRows(walk, limit)
  }

  #walkPack({ isForward, extent, visit }: ExtentWalk, limit: number): boolean {
    const cursor = this.#cursor.inBlock
    const { pack } = cursor
    const step = isForward ? 1 : -1
    // The keys of a pack have one version each, so its first row needs no merge.
    const last = isForward ? pack.rowsBefore(limit) - 1 : pack.rowsBefore(limit + 1)
    let { row } = pack
    pack.walkRow(row, this.#sequence, extent)
    let goesOn = visit(extent)
    for (; goesOn && (last - row) * step > 0; row += step) {
      if (!pack.walkRow(row + step, this.#sequence, extent)) break
      rowVisits.add()
      goesOn = visit(extent)
    }
    cursor.seekInPack(row)
    this.#hasKey = false
    return goesOn
  }

  #walkRows({ isForward, extent, visit }: ExtentWalk, limit: number): boolean {
    const cursor = this.#cursor.inBlock
    const key = this.key()
    const { block, view, valueStart, valueLength } = cursor
    const { start } = block
    let goesOn = visit(extent.read(view, valueStart, valueLength, keyNumber(key)))
    const shape = shapeOf(block)
    if (!goesOn || shape === 0) return goesOn
    const edge = keys.extent(keyTopicPartition(key), isForward ? limit : limit + 1)
    const step = isForward ? 1 : -1
    // Backward, the block's first row is left out: the block before may have a newer version.
    const last = isForward ? cursor.rowsBefore(edge) - 1 : Math.max(cursor.rowsBefore(edge), 1)
    let { row } = cursor
    for (; goesOn && (last - row) * step > 0; row += step) {
      const next = row + step
      const baseOffset = baseOffsetOf(block, start, shape, next)
      const before = isForward ? extent.baseOffset : baseOffsetOf(block, start, shape, next - 1)
      if (baseOffset === before) break
      if (!walkRow(block, shape, next, baseOffset, this.#sequence, extent)) break
      rowVisits.add()
      goesOn = visit(extent)
    }
    cursor.seekRow(row)
    this.#hasKey = false
    return goesOn
  }

  putRun(page: OpenPage, limit: Uint8Array): void {
    const cursor = this.#cursor.inBlock
    const { row } = cursor
    const count = putRun(page, cursor.block, row, cursor.rowsBefore(limit), this.#sequence)
    if (count === 0) return
    this.#hasKey = false
    cursor.seekRow(row + count)
    rowVisits.addMany(count)
  }

  key(): Uint8Array {
    if (!this.#hasKey) this.#takeKey()
    return this.#key
  }

  value(): Uint8Array {
    return this.#cursor.value()
  }

  isDelete(): boolean {
    return this.#cursor.isDelete
  }

  hasPrefix(prefix: Uint8Array): boolean {
    const cursor = this.#cursor
    if (cursor.blockNumber === this.#blockWithPrefix) return true
    if (!cursor.prefixBeginsWith(prefix)) return hasPrefix(this.key(), prefix)
    this.#blockWithPrefix = cursor.blockNumber
    return true
  }

  putKey(out: ByteWriter, from: number): void {
    this.#cursor.putKey(out, from)
  }

  putValue(out: ByteWriter): number {
    this.#cursor.putValue(out)
    return out.length - this.#cursor.valueLength
  }

  /** From the newest version of a key, forward to the first version that the snapshot sees. */
  #settleForward(): void {
    const cursor = this.#cursor
    while (cursor.valid && cursor.sequence > this.#sequence) {
      rowVisits.add()
      this.#takeKey()
      if (this.#bounds.isAbove(this.#key)) return
      cursor.skipNewerVersions(this.#key, this.#sequence)
    }
    this.#hasKey = false
    this.#isValid = cursor.valid
  }

  /** From the oldest version of a key, backward to a key that the snapshot sees. */
  #settleBackward(): void {
    const cursor = this.#cursor
    while (cursor.valid && cursor.sequence > this.#sequence) {
      rowVisits.add()
      this.#takeKey()
      if (this.#bounds.isBelow(this.#key)) return
      cursor.prevKey(this.#key)
    }
    this.#hasKey = false
    // Most keys have one version: then the cursor can stay there.
    if (cursor.valid && !cursor.isFirstVersion) {
      this.#takeKey()
      cursor.seekGE(this.#key)
      if (cursor.sequence > this.#sequence) cursor.skipNewerVersions(this.#key, this.#sequence)
    }
    this.#isValid = cursor.valid
  }

  #takeKey(): void {
    const { keyBytes, keyLength } = this.#cursor
    if (this.#key.length !== keyLength) this.#key = new Uint8Array(keyLength)
    const key = this.#key
    for (let i = 0; i < keyLength; i++) key[i] = keyBytes[i]
    this.#hasKey = true
  }
}
