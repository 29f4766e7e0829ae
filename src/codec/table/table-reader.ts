/**
 * Decodes the parts of a table (docs/inside/formats.md): index, filters and timestamp bounds all at
 * once or only their top, and blocks one by one. Does no I/O itself: the bytes come from a
 * TableSource.
 */

import { ByteReader, equalBytes, getU32 } from '../bytes.ts'
import { verified } from '../checksum.ts'
import {
  type CorruptionPlace,
  corruption,
  located,
  newerFormat,
  unknownVersion,
} from '../errors.ts'
import { lz4Borrow, lz4Decompress } from '../lz4.ts'
import { wholeBlock } from './block-cursor.ts'
import { BloomFilter } from './bloom-filter.ts'
import { ExtentStarts } from './extent-starts.ts'
import { IndexPage } from './index-page.ts'
import { PackDirectory } from './pack-directory.ts'
import {
  BLOCK_COMPRESSION,
  BLOCK_TRAILER_BYTES,
  FOOTER_BYTES,
  TABLE_BYTES_MAX,
  TABLE_MAGIC,
  TABLE_VERSION,
  TABLE_VERSION_OLDEST,
  TABLE_VERSION_PAGED,
} from './table-format.ts'
import { TableIndex, TableIndexBuilder } from './table-index.ts'
import { decodePageLayout, type PageLayout } from './table-top.ts'
import { decodeTimestampBounds } from './timestamp-bounds.ts'

/** Where the bytes of a table come from. Errors that it throws pass through unchanged. */
export interface TableSource {
  readonly sizeBytes: number
  /** Bytes [offset, offset + length), borrowed until the next read. */
  read(offset: number, length: number): Uint8Array
}

/** All of a table but its blocks; or, with `pages`, only its top. */
export interface TableParts {
  readonly version: number
  /** The index of the blocks; with `pages`, the index of the pages. */
  readonly index: TableIndex
  /** Two numbers for each entry of the index: its least and its greatest timestamp. */
  readonly timestamps: Float64Array
  /** It says nothing about extents. Undefined with `pages`. */
  readonly keyFilter: BloomFilter | undefined
  readonly prefixFilter: BloomFilter
  readonly extentStarts: ExtentStarts
  /** Undefined with `pages`, and in a table without packs of puts. */
  readonly packs?: PackDirectory
  readonly pages?: PageLayout
}

/** In the footer, behind the sizes of the four sections. */
const VERSION_AT = 16

/**
 * Reads only ranges that reach to the end of the file.
 * @throws CORRUPTION naming the file and the offset of the damaged part; NEWER_FORMAT
 */
export function readTable(source: TableSource, file: string): TableParts {
  const top = readTop(source, file)
  if (top.pages === undefined) return top
  const { pages } = top
  const bytes = readExactly(source, file, pages.dataBytes)
  return located({ file, offset: pages.dataBytes }, () => joinPages(top, pages, bytes, file))
}

/** As readTable(), but leaves out pages, key filter and directory, if the table's version can. */
export function readTop(source: TableSource, file: string): TableParts {
  const { sizeBytes } = source
  if (!(sizeBytes >= FOOTER_BYTES && sizeBytes <= TABLE_BYTES_MAX)) {
    throw corruption(`${file}: a table cannot have ${sizeBytes} bytes`, { file, offset: 0 })
  }
  const footer = readExactly(source, file, sizeBytes - FOOTER_BYTES)
  const offset = sectionsOffset(footer, sizeBytes, file)
  const end = readExactly(source, file, offset)
  return located({ file, offset }, () => decodeEnd(end, offset))
}

/**
 * Where the blocks end and the sections begin in a file of `fileBytes` bytes.
 * @param end the last bytes of the file, at least its footer
 * @throws CORRUPTION naming `file`
 */
export function sectionsOffset(end: Uint8Array, fileBytes: number, file: string): number {
  const footerOffset = fileBytes - FOOTER_BYTES
  return located({ file, offset: footerOffset }, () => {
    const footer = end.subarray(-FOOTER_BYTES)
    if (!equalBytes(footer.subarray(-TABLE_MAGIC.length), TABLE_MAGIC)) {
      throw corruption('the file does not end as a table does')
    }
    // A greater version may be damage: decodeEnd() judges it, after the checksum.
    const version = getU32(footer, VERSION_AT)
    if (version < TABLE_VERSION_OLDEST) throw unknownVersion('table', version, TABLE_VERSION)
    let sectionsBytes = 0
    for (let at = 0; at < VERSION_AT; at += 4) sectionsBytes += getU32(footer, at)
    if (sectionsBytes > footerOffset) throw corruption(`sections of ${sectionsBytes} bytes`)
    return footerOffset - sectionsBytes
  })
}

/** @param end sections and footer, which begin at `offset` in the file */
function decodeEnd(end: Uint8Array, offset: number): TableParts {
  const version = getU32(end, end.length - FOOTER_BYTES + VERSION_AT)
  const isKnown = version >= TABLE_VERSION_OLDEST && version <= TABLE_VERSION
  const unknown = isKnown ? '' : `, whose version ${version} is not known,`
  const bytes = verified(end.subarray(0, -TABLE_MAGIC.length), `the end of the table${unknown}`)
  if (!isKnown) throw unknownVersion('table', version, TABLE_VERSION)
  const sections = new ByteReader(bytes, 'the sections')
  const sizes = new ByteReader(bytes, 'the footer', end.length - FOOTER_BYTES)
  const section = (): Uint8Array => sections.raw(sizes.u32())
  const index = TableIndex.decode(section())
  if (version >= TABLE_VERSION_PAGED) {
    const pages = decodePageLayout(section(), index, offset, version)
    const prefixFilter = new BloomFilter(section().slice())
    const extentStarts = new ExtentStarts(section().slice())
    const { timestamps } = pages
    return { version, index, timestamps, keyFilter: undefined, prefixFilter, extentStarts, pages }
  }
  expectEnd(index, offset)
  return {
    version,
    index,
    keyFilter: new BloomFilter(section().slice()),
    prefixFilter: new BloomFilter(section().slice()),
    timestamps: decodeTimestampBounds(section(), index.blockCount),
    extentStarts: new ExtentStarts(new Uint8Array(0)),
  }
}

function expectEnd({ dataBytes }: TableIndex, blocksEnd: number): void {
  if (dataBytes === blocksEnd) return
  throw corruption(`the index ends at ${dataBytes}, the blocks end at ${blocksEnd}`)
}

/** The parts of a whole table. @param bytes the file behind its blocks */
function joinPages(
  { version, index: pages, prefixFilter, extentStarts }: TableParts,
  { dataBytes, keyFilterBytes, directoryBytes, firstBlocks }: PageLayout,
  bytes: Uint8Array,
  file: string,
): TableParts {
  const decode = (at: number, storedBytes: number): Uint8Array => {
    const place = { file, offset: dataBytes + at }
    const stored = bytes.subarray(at, at + storedBytes)
    return decodeStoredBlock(stored, storedBytes - BLOCK_TRAILER_BYTES, place)
  }
  const entries = new TableIndexBuilder()
  const timestamps = new Float64Array(2 * firstBlocks[pages.blockCount])
  for (let number = 0; number < pages.blockCount; number++) {
    const page = new IndexPage(wholeBlock(decode(pages.offset(number), pages.storedBytes(number))))
    page.expectBlocks(firstBlocks[number], firstBlocks[number + 1])
    for (let block = page.first; block < page.end; block++) {
      const { storedBytes, rawBytes } = page.placeOf(block)
      entries.add(page.separator(block), storedBytes >>> 0, rawBytes)
      timestamps[2 * block] = page.leastTimestamp(block)
      timestamps[2 * block + 1] = page.greatestTimestamp(block)
    }
  }
  const index = TableIndex.decode(entries.finish())
  expectEnd(index, dataBytes)
  const keyFilter = new BloomFilter(decode(pages.dataBytes, keyFilterBytes))
  const parts = { version, index, timestamps, keyFilter, prefixFilter, extentStarts }
  if (directoryBytes === 0) return parts
  const directory = decode(pages.dataBytes + keyFilterBytes, directoryBytes)
  return { ...parts, packs: PackDirectory.decode(directory, extentStarts.lineCount, index) }
}

/** The bytes of a file from `offset` to its end. */
function readExactly(source: TableSource, file: string, offset: number): Uint8Array {
  const length = source.sizeBytes - offset
  const bytes = source.read(offset, length)
  if (bytes.length !== length) {
    throw corruption(`${file}: got ${bytes.length} of ${length} bytes at ${offset}`, {
      file,
      offset,
    })
  }
  return bytes
}

/**
 * Decodes the stored bytes of a block.
 * @param room memory for the result. With it, an uncompressed block is a view on `bytes`
 * @returns its raw bytes; without `room`, in memory of their own
 * @throws CORRUPTION naming the place
 */
export function decodeStoredBlock(
  bytes: Uint8Array,
  rawBytes: number,
  place: CorruptionPlace,
  room?: Uint8Array,
): Uint8Array {
  return located(place, () => {
    const stored = verifiedBlock(bytes, rawBytes)
    if (isCompressed(bytes)) return lz4Decompress(stored, rawBytes, room)
    return room ? stored : stored.slice()
  })
}

/**
 * As decodeStoredBlock(), without a copy: the result is a view on `bytes`, or is valid until the
 * next hash or decompression on this thread. `bytes` may lie at the start of WORK_INPUT.
 */
export function borrowStoredBlock(
  bytes: Uint8Array,
  rawBytes: number,
  place: CorruptionPlace,
): Uint8Array {
  return located(place, () => {
    const stored = verifiedBlock(bytes, rawBytes)
    return isCompressed(bytes) ? lz4Borrow(stored, rawBytes) : stored
  })
}

function isCompressed(bytes: Uint8Array): boolean {
  return bytes[bytes.length - BLOCK_TRAILER_BYTES] === BLOCK_COMPRESSION.lz4
}

/** The stored bytes without their trailer. */
function verifiedBlock(bytes: Uint8Array, rawBytes: number): Uint8Array {
  const covered = verified(bytes, 'the block')
  const stored = covered.subarray(0, -1)
  if (isCompressed(bytes)) return stored
  const compression = covered.at(-1)
  if (compression !== BLOCK_COMPRESSION.none) {
    const supported = BLOCK_COMPRESSION.lz4
    throw newerFormat({ format: 'block compression', found: compression ?? 0, supported })
  }
  if (stored.length !== rawBytes) throw corruption(`${stored.length} bytes, not ${rawBytes}`)
  return stored
}
