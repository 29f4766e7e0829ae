/**
 * A forward scan of records that one memtable has, and no other source. They are one list, so the
 * scan follows its chain: it needs no cursors, no merge, and no keys with their prefix.
 */
import type { ByteWriter } from '../../codec/bytes.ts'
import { expectRowVersion } from '../../codec/rows.ts'
import type { Memtable } from '../memtable/memtable.ts'
import type { RecordsPlace } from '../memtable/records-place.ts'
import { SearchKey } from '../memtable/row-nodes.ts'
import { rowVisits } from '../memtable/row-visits.ts'

/** One end of a range. */
export interface RecordBound {
  key: Uint8Array
  isInclusive: boolean
}

export interface ScanRecordsArguments {
  place: RecordsPlace
  /** Undefined: from the first row of the kind. */
  lower: RecordBound | undefined
  /** Undefined: to the last row of the kind. */
  upper: RecordBound | undefined
  reverse: boolean
  /** false: values are empty. */
  values: boolean
  limit: number
  /** A page ends after about so many bytes; it has at least one row. */
  bytesMax: number
  /** Only on the calling thread: the page is written here, and is not copied. */
  into?: ByteWriter | undefined
}

/** Scratch; reads never nest. */
const from = new SearchKey()
const to = new SearchKey()

/** Appends rows as a RecordPage has them. @returns whether the range has ended */
export function scanRecordList(
  memtable: Memtable,
  sequence: number,
  { place, lower, upper, values, limit, bytesMax }: ScanRecordsArguments,
  page: ByteWriter,
): boolean {
  const { nodes, arena } = memtable
  const list = place.listIn(memtable)
  if (upper !== undefined) to.set(upper.key, 0, upper.key.length)
  let node =
    lower === undefined
      ? memtable.firstNode(list)
      : memtable.seek(list, from.set(lower.key, 0, lower.key.length), sequence)
  if (lower?.isInclusive === false && node !== 0 && nodes.compare(node, from) === 0) {
    node = nodes.next(nodes.oldestVersion(node))
  }
  for (let rows = 0; node !== 0; node = nodes.next(nodes.oldestVersion(node))) {
    if (upper !== undefined && nodes.compare(node, to) >= (upper.isInclusive ? 1 : 0)) break
    rowVisits.add()
    node = nodes.versionAt(node, sequence)
    if (nodes.sequenceOf(node) > sequence || nodes.isDelete(node)) continue
    if (page.length > bytesMax) return false
    const keyLength = nodes.keyLength(node)
    page.varint(keyLength).reserve(keyLength)
    nodes.keyBytesInto(node, page.bytes, page.length)
    page.length += keyLength
    if (values) {
      const start = nodes.valueStart(node)
      expectRowVersion(arena.bytes[start])
      page.part(arena.data, start, nodes.valueLength(node))
    } else page.varint(0)
    if (++rows === limit) return false
  }
  return true
}
