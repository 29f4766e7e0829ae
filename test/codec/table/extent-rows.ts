/** Rows of extents for the tests of packs: logs as a broker writes them, and logs with any numbers. */
import { ByteWriter } from '../../../src/codec/bytes.ts'
import { filterPrefixBytes, KeyBuilder, putU32be, TP_BYTES } from '../../../src/codec/keys.ts'
import { decodeExtent, type ExtentRow, encodeExtent, timestampAt } from '../../../src/codec/rows.ts'
import { wholeBlock } from '../../../src/codec/table/block-cursor.ts'
import type { BuiltTable, TableBuilderOptions } from '../../../src/codec/table/table-builder.ts'
import { TableCursor } from '../../../src/codec/table/table-cursor.ts'
import { orderedIds } from '../../../src/codec/uuid.ts'
import { noise, Random } from '../../support/random.ts'
import { build, NOTHING, open, type Row } from './table-rows.ts'

const keys = new KeyBuilder()
const MAX = Number.MAX_SAFE_INTEGER

export function tpOf(partition: number): Uint8Array {
  const tp = new Uint8Array(TP_BYTES).fill(partition >> 1)
  putU32be(tp, 16, partition)
  return tp
}

function putOf(partition: number, base: number, sequence: number, extent: ExtentRow): Row {
  const key = keys.extent(tpOf(partition), base).slice()
  return { key, sequence, isDelete: false, value: encodeExtent(new ByteWriter(96), extent) }
}

export function deleteOf({ key }: Row, sequence: number): Row {
  return { key, sequence, isDelete: true, value: NOTHING }
}

/** As if the extent had replaced others. */
export function replacedOf(row: Row): Row {
  const extent = { ...decodeExtent(row.key, row.value), logBytes: 0, logExtents: 0 }
  return { ...row, value: encodeExtent(new ByteWriter(96), extent) }
}

export function packedTable(
  rows: readonly Row[],
  options: Partial<TableBuilderOptions> = {},
): BuiltTable {
  return build(rows, {
    version: 7,
    prefixLength: filterPrefixBytes,
    timestampOf: timestampAt,
    expectedBytes: 4096,
    ...options,
  })
}

export function cursorOf(bytes: Uint8Array): TableCursor {
  const reader = open(bytes)
  const blocks = Array.from({ length: reader.blockCount }, (_, i) =>
    wholeBlock(reader.readBlock(i)),
  )
  return new TableCursor(reader, i => blocks[i])
}

/** An append every 250 ms. @param hasOldIds the ids end in 62 random bits, as up to 0.6.0 */
export function appendedLog(partition: number, count: number, hasOldIds = false): Row[] {
  const random = new Random(partition)
  let [time, base, logBytes] = [1_800_000_000_000, 0, 0]
  const newId = orderedIds(
    () => time,
    bytes => bytes.set(noise(16, 1)),
  )
  return Array.from({ length: count }, (_, i) => {
    const objectId = new Uint8Array(16)
    newId(objectId)
    if (hasOldIds) objectId.set(noise(8, random.next()), 8)
    const [records, position] = [1 + random.below(200), random.below(1_000_000)]
    const sizeBytes = records * 300 + random.below(256)
    const footerPosition = 1_100_000 + random.below(100_000)
    time += 240 + random.below(20)
    base += records
    logBytes += sizeBytes
    return putOf(partition, base - records, 1 + 40 * i + random.below(40), {
      lastOffset: base - 1,
      maxTimestamp: time - random.below(250),
      position,
      sizeBytes,
      objectId,
      footerPosition,
      objectSizeBytes: footerPosition + 2400,
      logBytes,
      logExtents: i + 1,
    })
  })
}

function bitsOf(random: Random, bits: number): number {
  return (random.below(2 ** 21) * 2 ** 32 + random.next()) % 2 ** bits
}

/** Numbers that stay, rise, fall or jump, in up to `bits` bits, and now and then at a limit. */
function columnOf(random: Random, bits: number): () => number {
  const spread = random.below(bits + 1)
  const slope = (random.below(3) - 1) * bitsOf(random, random.below(30))
  let line = bitsOf(random, random.below(bits + 1))
  return () => {
    if (random.below(300) === 0)
      return [0, 2 ** 32, 2 ** 43, 2 ** 51 - 1, 2 ** 51, MAX][random.below(6)]
    line += slope
    return Math.max(0, Math.min(line + bitsOf(random, spread), MAX))
  }
}

/** Sorted rows with gaps, overlaps, deletes, versions, any ids, and rows of other types around. */
export function wildRows(random: Random): Row[] {
  const other = (key: Uint8Array): Row => ({
    key: key.slice(),
    sequence: 1,
    isDelete: false,
    value: Uint8Array.of(2, 1),
  })
  const logs = [0, 1, 2].flatMap(partition => wildLog(random, partition))
  return [other(keys.partition(tpOf(0))), ...logs, other(keys.term(tpOf(0), 1))]
}

function wildLog(random: Random, partition: number): Row[] {
  const rows: Row[] = []
  const [time, sequence, logBytes, logExtents] = [53, 53, 53, 53].map(bits =>
    columnOf(random, bits),
  )
  const [position, size, footer, objectSize] = [44, 44, 44, 44].map(bits => columnOf(random, bits))
  const [recordBits, idBytes, calm] = [random.below(42), random.below(17), 8 << random.below(8)]
  let base = [0, 0, 2 ** 32 - 500, 2 ** 50, 2 ** 51 - 500, MAX - 500][random.below(6)]
  let isDeleting = random.below(4) === 0
  for (let left = random.below(250); left > 0 && base < MAX; left--) {
    const next = Math.min(base + 1 + bitsOf(random, recordBits), MAX)
    const objectId = new Uint8Array(16).fill(0xff)
    objectId.set(noise(idBytes, random.next()), 16 - idBytes)
    const event = random.below(calm)
    const lastOffset = event === 0 ? Math.max(0, next - random.below(4)) : next - 1
    const put = putOf(partition, base, sequence(), {
      lastOffset,
      maxTimestamp: time(),
      position: position(),
      sizeBytes: size(),
      objectId,
      footerPosition: footer(),
      objectSizeBytes: objectSize(),
      logBytes: logBytes(),
      logExtents: event === 1 ? 0 : logExtents(),
    })
    if (event === 2) isDeleting = !isDeleting
    rows.push(isDeleting ? deleteOf(put, put.sequence) : put)
    if (event === 3 && put.sequence > 1) rows.push(deleteOf(put, 1), { ...put, sequence: 0 })
    base = next
  }
  return rows
}
