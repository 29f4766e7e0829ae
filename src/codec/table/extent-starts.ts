/**
 * Where the extents of each partition begin in a table (docs/inside/formats.md, "Tables"). A newer
 * table mostly has a partition's latest extents, and deletes of its oldest. A lookup of an offset
 * between the two can pass it without reading a block.
 *
 *   a line for each partition, in key order:
 *   20 topic partition | u64 deletedBefore | u64 firstPut, both big-endian as in keys
 */
import { ByteWriter, compareKeys, scratchCopyOf } from '../bytes.ts'
import { corruption } from '../errors.ts'
import { extentKeyOffset, getU64be, putU64be, TP_BYTES } from '../keys.ts'

const LINE_BYTES: number = TP_BYTES + 16
/** Partitions with fewer rows share their blocks, and get no line unless they have a pack. */
const ROWS_MIN = 16

export interface ExtentStart {
  /** The number of the line, by which the directory of packs knows the partition. */
  readonly line: number
  /** The least base offset with a version that is no delete; 2^53 - 1 when there is none. */
  readonly firstPut: number
  /** All rows before `firstPut` are deletes below this offset. */
  readonly deletedBefore: number
}

export class ExtentStartsBuilder {
  readonly #out = new ByteWriter(1024)
  readonly #line = new Uint8Array(LINE_BYTES)
  #rows = 0
  #hasPut = false

  get sizeBytes(): number {
    return this.#out.length
  }

  /** Adds a version of an extent. @param isNewPartition whether the last one was of another */
  add(key: DataView, isNewPartition: boolean, isDelete: boolean): void {
    if (isNewPartition) this.#beginLine(key)
    this.#rows++
    if (this.#hasPut) return
    const offset = extentKeyOffset(key)
    const [at, value] = isDelete ? [TP_BYTES, offset + 1] : [TP_BYTES + 8, offset]
    putU64be(this.#line, at, Math.min(value, Number.MAX_SAFE_INTEGER))
    this.#hasPut = !isDelete
  }

  /** Whether the partition of the last add() has its start. Then addLater() may stand for add(). */
  get hasPut(): boolean {
    return this.#hasPut
  }

  addLater(): void {
    this.#rows++
  }

  /** Gives the partition of the last add() a line, however few rows it has. @returns its number */
  keepLine(): number {
    this.#rows += ROWS_MIN
    return this.lineCount
  }

  /** Until finish(), without the line of the last add(). */
  get lineCount(): number {
    return this.#out.length / LINE_BYTES
  }

  /** Returns the section, a view of the builder's memory. */
  finish(): Uint8Array {
    this.#endLine()
    return this.#out.view()
  }

  #beginLine(key: DataView): void {
    this.#endLine()
    for (let i = 0; i < TP_BYTES; i++) this.#line[i] = key.getUint8(1 + i)
    putU64be(this.#line, TP_BYTES, 0)
    putU64be(this.#line, TP_BYTES + 8, Number.MAX_SAFE_INTEGER)
    this.#hasPut = false
  }

  #endLine(): void {
    if (this.#rows >= ROWS_MIN) this.#out.raw(this.#line)
    this.#rows = 0
  }
}

export class ExtentStarts {
  readonly section: Uint8Array
  readonly #view: DataView

  /** Borrows `section`. @throws CORRUPTION when it ends within a line */
  constructor(section: Uint8Array) {
    if (section.length % LINE_BYTES !== 0) {
      throw corruption(`the starts of extents have ${section.length} bytes`)
    }
    this.section = section
    this.#view = new DataView(section.buffer, section.byteOffset, section.length)
  }

  get lineCount(): number {
    return this.section.length / LINE_BYTES
  }

  /** Undefined: only the blocks tell. */
  of(tp: Uint8Array): ExtentStart | undefined {
    const { section } = this
    const key = scratchCopyOf(tp)
    let [low, high] = [0, this.lineCount]
    while (low < high) {
      const middle = (low + high) >>> 1
      const at = middle * LINE_BYTES
      const order = compareKeys(this.#view, at, TP_BYTES, key, TP_BYTES)
      if (order === 0) {
        const deletedBefore = getU64be(section, at + TP_BYTES)
        return { line: middle, deletedBefore, firstPut: getU64be(section, at + TP_BYTES + 8) }
      }
      if (order < 0) low = middle + 1
      else high = middle
    }
    return undefined
  }
}
