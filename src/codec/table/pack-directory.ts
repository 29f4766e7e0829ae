/**
 * The directory of a table's packs of puts (docs/inside/formats.md, "The directory of packs"). It
 * leads from an offset to a pack without its block. It is only a shortcut: the blocks have it all.
 *
 *   for each pack: f64 base offset | f64 end offset | u32 block | u16 start | u16 length
 *   for each line of the starts of extents, and once more: u32 number of packs before it
 *
 * Without packs it is empty.
 */
import { ByteWriter, viewOf } from '../bytes.ts'
import { corruption } from '../errors.ts'
import { PACK_BYTES_MAX, PUT_COLUMNS, packBytesOf } from './pack-format.ts'
import type { TableIndex } from './table-index.ts'

const ENTRY_BYTES = 24
const END_AT = 8
const BLOCK_AT = 16
const START_AT = 20
const LENGTH_AT = 22
const START_MAX = 0xffff

/** A pack in the block that is being built. */
export interface PendingPack {
  /** Its partition's line in the starts of extents. */
  readonly line: number
  readonly baseOffset: number
  readonly endOffset: number
  /** Its stored row. */
  readonly row: number
  readonly length: number
}

export class PackDirectoryBuilder {
  readonly #entries = new ByteWriter(1024)
  readonly #packsBefore = new ByteWriter(256)
  readonly #pending: PendingPack[] = []

  get sizeBytes(): number {
    return this.#entries.length + this.#packsBefore.length
  }

  add(pack: PendingPack): void {
    this.#pending.push(pack)
  }

  /** The block with the packs since the last call has its final layout. */
  finishBlock(number: number, block: { endOf(row: number): number }): void {
    const out = this.#entries
    for (const { line, baseOffset, endOffset, row, length } of this.#pending) {
      const start = block.endOf(row) - length
      if (start > START_MAX) break
      this.#countUpTo(line)
      out.reserve(ENTRY_BYTES)
      out.dataView.setFloat64(out.length, baseOffset, true)
      out.dataView.setFloat64(out.length + END_AT, endOffset, true)
      out.length += BLOCK_AT
      out.u32(number).u16(start).u16(length)
    }
    this.#pending.length = 0
  }

  /** @param lineCount of the starts of extents */
  finish(lineCount: number): Uint8Array {
    if (this.#entries.length > 0) this.#countUpTo(lineCount)
    return this.#entries.raw(this.#packsBefore.view()).view()
  }

  #countUpTo(line: number): void {
    while (this.#packsBefore.length <= 4 * line)
      this.#packsBefore.u32(this.#entries.length / ENTRY_BYTES)
  }
}

/** Packs are named by their numbers. */
export class PackDirectory {
  readonly section: Uint8Array
  readonly count: number
  readonly #view: DataView

  /** Borrows an empty section, or one that decode() has accepted. */
  constructor(section: Uint8Array) {
    this.section = section
    this.#view = viewOf(section)
    this.count = section.length < 4 ? 0 : this.#view.getUint32(section.length - 4, true)
  }

  /** @param lineCount of the starts of extents @throws CORRUPTION */
  static decode(section: Uint8Array, lineCount: number, index: TableIndex): PackDirectory {
    const packs = new PackDirectory(section)
    if (
      section.length !== packs.count * ENTRY_BYTES + 4 * (lineCount + 1) ||
      packs.firstOf(0) > 0
    ) {
      throw corruption(`a directory of ${section.length} bytes claims ${packs.count} packs`)
    }
    for (let line = 0; line < lineCount; line++) {
      if (!packs.#areSound(packs.firstOf(line), packs.firstOf(line + 1), index)) {
        throw corruption(`the directory has impossible packs for line ${line} of the starts`)
      }
    }
    return packs
  }

  /** Whether the packs [first, end) ascend, and lie within their blocks. */
  #areSound(first: number, end: number, index: TableIndex): boolean {
    if (first > end || end > this.count) return false
    for (let pack = first, before = -1; pack < end; pack++) {
      const base = this.baseOffsetOf(pack)
      const length = this.lengthOf(pack)
      const isSound =
        before < base &&
        base < this.endOffsetOf(pack) &&
        length >= packBytesOf(PUT_COLUMNS, 1, 0) &&
        length <= PACK_BYTES_MAX &&
        this.blockOf(pack) < index.blockCount &&
        this.startOf(pack) + length <= index.rawBytes(this.blockOf(pack))
      if (!isSound) return false
      before = base
    }
    return true
  }

  /** The partition with this line in the starts of extents has the packs up to the next line's. */
  firstOf(line: number): number {
    return this.count === 0 ? 0 : this.#view.getUint32(this.count * ENTRY_BYTES + 4 * line, true)
  }

  /**
   * The one of the packs [first, end) that holds the offset; else -1.
   * @param guess the search begins there, and goes on in steps that double
   */
  find(first: number, end: number, guess: number, offset: number): number {
    let before = first - 1
    let after = end
    for (let pack = guess, step = 1; after - before > 1; step <<= 1) {
      if (pack <= before || pack >= after) pack = (before + after) >> 1
      if (offset < this.baseOffsetOf(pack)) {
        after = pack
        pack -= step
      } else if (offset >= this.endOffsetOf(pack)) {
        before = pack
        pack += step
      } else return pack
    }
    return -1
  }

  baseOffsetOf(pack: number): number {
    return this.#view.getFloat64(pack * ENTRY_BYTES, true)
  }

  /** The offset behind its last extent. */
  endOffsetOf(pack: number): number {
    return this.#view.getFloat64(pack * ENTRY_BYTES + END_AT, true)
  }

  blockOf(pack: number): number {
    return this.#view.getUint32(pack * ENTRY_BYTES + BLOCK_AT, true)
  }

  /** Where it begins in the raw block. */
  startOf(pack: number): number {
    return this.#view.getUint16(pack * ENTRY_BYTES + START_AT, true)
  }

  lengthOf(pack: number): number {
    return this.#view.getUint16(pack * ENTRY_BYTES + LENGTH_AT, true)
  }
}
