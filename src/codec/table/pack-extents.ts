/**
 * Turns the rows of a pack of puts into callers' extents, for fetches and lists. It decodes column
 * by column, and only about as many rows as its sink will take.
 */
import { type LocatedExtent, locatedExtent } from '../located-extent.ts'
import { formatUuidAt, UUID_BYTES } from '../uuid.ts'
import {
  cells,
  decodeColumns,
  decodedBaseOf,
  hasPuts,
  isPack,
  meanSizeOf,
  packRowFor,
  packRowsOf,
} from './pack.ts'
import {
  END,
  FIELDS,
  FOOTER_SIZE,
  ID_LOW,
  POSITION,
  SIZE,
  TIMESTAMP,
  TO_FOOTER,
} from './pack-format.ts'
import { putId } from './packed-row.ts'

/** Takes the extents of a log in their order. It must not read a table or memtable. */
export interface ExtentSink {
  /** The offset that its next extent has to hold. */
  readonly offset: number
  /** About how many more extents of this size it wants. */
  expected(sizeBytes: number): number
  /** @returns whether it wants another one */
  add(extent: LocatedExtent): boolean
}

/** Scratch; walks never nest. */
const id = new DataView(new ArrayBuffer(UUID_BYTES))

/**
 * Gives the sink the extents from its offset on. Damage is no error here: the walk ends before it.
 * @returns the last extent that the sink has got
 */
export function walkExtents(
  view: DataView,
  at: number,
  length: number,
  sink: ExtentSink,
): LocatedExtent | undefined {
  if (!(isPack(view, at, length) && hasPuts(view, at))) return undefined
  const rowCount = packRowsOf(view, at)
  let last: LocatedExtent | undefined
  for (let row = packRowFor(view, at, sink.offset); row < rowCount; ) {
    const end = Math.min(rowCount, row + 1 + sink.expected(meanSizeOf(view, at)))
    decodeColumns(view, at, END, ID_LOW, Math.max(0, row - 1), end)
    for (; row < end; row++) {
      const extent = decodedExtent(view, at, row)
      const { offset } = sink
      if (!(extent.baseOffset <= offset && offset <= extent.lastOffset)) return last
      last = extent
      if (!sink.add(extent)) return last
    }
  }
  return last
}

function decodedExtent(view: DataView, at: number, row: number): LocatedExtent {
  const cell = row * FIELDS
  const sizeBytes = cells[cell + SIZE] - (row === 0 ? 0 : cells[cell - FIELDS + SIZE])
  const position = cells[cell + POSITION]
  const footerPosition = position + sizeBytes + cells[cell + TO_FOOTER]
  putId(cells, cell, id, 0)
  return locatedExtent(
    formatUuidAt(id, 0),
    decodedBaseOf(view, at, row),
    cells[cell + END] - 1,
    cells[cell + TIMESTAMP],
    position,
    sizeBytes,
    footerPosition,
    footerPosition + cells[cell + FOOTER_SIZE],
  )
}
