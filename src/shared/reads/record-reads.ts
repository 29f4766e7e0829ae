/** Reads of RecordStore: rows of callers' own kinds. */
import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { expectRowVersion } from '../../codec/rows.ts'
import { blob, count, flag, list, optional, ownBlob, struct } from '../../codec/shape.ts'
import { copyOfPart } from '../../codec/slabs.ts'
import { type RecordsPlace, recordsPlace } from '../memtable/records-place.ts'
import { misses, sideBySide } from '../tables/cold-read.ts'
import type { MergedScan } from '../view/merged-scan.ts'
import type { ShardView } from '../view/shard-view.ts'
import type { Read } from './read.ts'
import { type RecordBound, type ScanRecordsArguments, scanRecordList } from './record-list.ts'

export type { RecordBound, ScanRecordsArguments }

interface RecordArguments {
  place: RecordsPlace
  key: Uint8Array
}

export const getRecord: Read<RecordArguments, Uint8Array | undefined> = {
  args: struct({ place: recordsPlace, key: blob }),
  result: optional(ownBlob),
  run: (view, { place, key }) => view.record(place, key),
}

interface RecordsArguments {
  place: RecordsPlace
  keys: Uint8Array[]
  /** false: values are empty, to ask only which keys are there. */
  values: boolean
  /** The answer ends after about so many bytes; it has at least one key. */
  bytesMax: number
}

/** Values of the first keys, as many as fit; undefined for a missing key. */
/** After a miss, the blocks of so many keys are fetched side by side. */
const KEYS_AHEAD = 256

export const getRecords: Read<RecordsArguments, (Uint8Array | undefined)[]> = {
  args: struct({ place: recordsPlace, keys: list(blob), values: flag, bytesMax: count }),
  result: list(optional(ownBlob)),
  run(view, { place, keys, values, bytesMax }) {
    // A read that was parked goes on where it was.
    view.partial ??= []
    const found = view.partial as (Uint8Array | undefined)[]
    const bytesOf = (value: Uint8Array | undefined): number => (value?.length ?? 0) + 1
    let sizeBytes = found.reduce((sum, value) => sum + bytesOf(value), 0)
    try {
      while (found.length < keys.length && sizeBytes <= bytesMax) {
        const value = view.record(place, keys[found.length])
        found.push(value === undefined || values ? value : NO_BYTES)
        sizeBytes += bytesOf(found.at(-1))
      }
    } catch (error) {
      const next = keys.slice(found.length + 1, found.length + KEYS_AHEAD)
      sideBySide(next, key => view.record(place, key), misses.note(error))
    }
    view.partial = undefined
    return found
  },
}

const NO_BYTES: Uint8Array = new Uint8Array(0)
const bound = optional(struct<RecordBound>({ key: blob, isInclusive: flag }))
/** Scratch for the rows of a page. */
const scratch = new ByteWriter(4096)

export const scanRecords: Read<ScanRecordsArguments, RecordPage> = {
  args: struct({
    place: recordsPlace,
    lower: bound,
    upper: bound,
    reverse: flag,
    values: flag,
    limit: count,
    bytesMax: count,
  }),
  result: {
    put: (out, { bytes, isEnd }) => out.u8(isEnd ? 1 : 0).raw(bytes),
    get(reader) {
      const isEnd = reader.u8() === 1
      return new RecordPage(reader.raw(reader.remaining).slice(), isEnd)
    },
  },
  run(view, args) {
    const page = args.into ?? scratch
    page.reset()
    const only = args.reverse ? undefined : view.onlyMemtableOf(args.place)
    const isEnd =
      only === undefined
        ? scanMerged(view, args, page)
        : scanRecordList(only, view.sequence, args, page)
    const bytes = page === scratch ? copyOfPart(page.dataView, 0, page.length) : page.view()
    return new RecordPage(bytes, isEnd)
  },
}

/** Appends rows to the page. @returns whether the range has ended */
function scanMerged(
  view: ShardView,
  { place, lower, upper, reverse, values, limit, bytesMax }: ScanRecordsArguments,
  page: ByteWriter,
): boolean {
  const to = upper && edgeOf(place, upper, upper.isInclusive)
  // After `to`, which would overwrite the result of rowKey().
  const from = lower && (lower.isInclusive ? place.rowKey(lower.key) : edgeOf(place, lower, true))
  const scan = view.recordCursor(place, from, to)
  if (reverse) scan.seekLast()
  else scan.seekFirst()
  const open = { out: page, keysFrom: place.bytes.length, values, bytesMax, rowsLeft: limit }
  while (scan.valid) {
    if (page.length > bytesMax) return false
    scan.putKey(page, place.bytes.length)
    if (values) putValue(scan, page)
    else page.varint(0)
    open.rowsLeft--
    if (!reverse) scan.putRun(open)
    // Do not read the row after the last one.
    if (open.rowsLeft === 0) return false
    if (reverse) scan.prev()
    else scan.next()
  }
  return true
}

/**
 * Rows of a scan, copied into one array. next() goes to the first row, then from row to row; the
 * key is bytes [keyStart, keyEnd), the value [valueStart, valueEnd).
 */
export class RecordPage {
  readonly bytes: Uint8Array
  /** Whether the scan has reached the end of its range; false: more rows may follow. */
  readonly isEnd: boolean
  /** Those of `bytes`, whose getters are calls into V8. */
  readonly buffer: ArrayBufferLike
  readonly byteOffset: number
  readonly #reader: ByteReader
  keyStart = 0
  keyEnd = 0
  valueStart = 0
  valueEnd = 0

  constructor(bytes: Uint8Array, isEnd: boolean) {
    this.bytes = bytes
    this.isEnd = isEnd
    this.buffer = bytes.buffer
    this.byteOffset = bytes.byteOffset
    this.#reader = new ByteReader(bytes, 'page')
  }

  /** Whether there is another row after this one. */
  get hasNext(): boolean {
    return this.#reader.remaining > 0
  }

  /** To the next row; false when there is none, and nothing changes. */
  next(): boolean {
    const reader = this.#reader
    const at = reader.position
    if (at === reader.end) return false
    const { bytes } = this
    const keyEnd = at + 1 + bytes[at]
    const valueEnd = keyEnd + 1 + bytes[keyEnd]
    const hasShortLengths = (bytes[at] | bytes[keyEnd]) < 128 && valueEnd <= reader.end
    if (!hasShortLengths) return this.#nextLong()
    this.keyStart = at + 1
    this.keyEnd = keyEnd
    // The first byte is the row's version.
    this.valueStart = Math.min(keyEnd + 2, valueEnd)
    this.valueEnd = valueEnd
    reader.position = valueEnd
    return true
  }

  #nextLong(): boolean {
    const reader = this.#reader
    const keyBytes = reader.varint()
    this.keyStart = reader.need(keyBytes)
    this.keyEnd = this.keyStart + keyBytes
    const valueBytes = reader.varint()
    const start = reader.need(valueBytes)
    this.valueEnd = start + valueBytes
    this.valueStart = valueBytes === 0 ? start : start + 1
    return true
  }

  /** The row's key; a view. */
  key(): Uint8Array {
    return this.#view(this.keyStart, this.keyEnd)
  }

  /** The row's value; a view. */
  value(): Uint8Array {
    return this.#view(this.valueStart, this.valueEnd)
  }

  /** Faster than subarray(). */
  #view(start: number, end: number): Uint8Array {
    return new Uint8Array(this.buffer, this.byteOffset + start, end - start)
  }
}

/** Appends a row's value: a version, then the caller's bytes. */
function putValue(scan: MergedScan, page: ByteWriter): void {
  // Before page.bytes is read: the page may get a new array as it grows.
  const start = scan.putValue(page)
  expectRowVersion(page.bytes[start])
}

/** The row key where a range begins or ends: all keys from there on are inside, or outside. */
function edgeOf(place: RecordsPlace, { key }: RecordBound, isAfterKey: boolean): Uint8Array {
  const rowKey = place.rowKey(key)
  // The next possible key is the same one with a zero at its end.
  const edge = new Uint8Array(rowKey.length + (isAfterKey ? 1 : 0))
  edge.set(rowKey)
  return edge
}
