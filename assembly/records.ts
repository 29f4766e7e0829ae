/**
 * Turns plain rows of a block (block-builder.ts) into rows of a page (record-reads.ts), in
 * AssemblyScript. src/codec/table/record-runs.ts calls it, and has its invariants. All positions are
 * addresses in the module's memory. A move reads and writes up to STEP bytes beyond its end.
 */

const STEP: usize = 16
const BLOCK_HEAD_BYTES: usize = 16
const LINE_BYTES: usize = 12
const KEY_HEAD_BYTES: usize = 8
const ROW_VERSION: u8 = 2
/** The greatest varint of one byte. */
const SHORT_MAX: usize = 127

/**
 * Appends the rows behind `first` and before `end` to the page, until that has passed `pageFull`.
 * @param key room in which a key is put together
 * @returns the number of rows << 16 | their bytes in the page
 */
export function putRows(
  block: usize,
  blockEnd: usize,
  first: usize,
  end: usize,
  sequence: f64,
  keysFrom: usize,
  hasValues: bool,
  key: usize,
  page: usize,
  pageFull: usize,
): usize {
  const prefixLength = load<u32>(block, 4) as usize
  const head = key + prefixLength
  inline.always(move(key, block + BLOCK_HEAD_BYTES, prefixLength))
  let line = block + ((BLOCK_HEAD_BYTES + prefixLength + 3) & ~3) + first * LINE_BYTES
  let rowBefore = block + (load<u32>(line, KEY_HEAD_BYTES) as usize)
  let out = page
  let count: usize = 0
  for (; first + 1 + count < end && out <= pageFull; count++) {
    line += LINE_BYTES
    // The start of a pack has its highest bit set, and so is outside too.
    const start = load<u32>(line, KEY_HEAD_BYTES) as usize
    if (start >= blockEnd - block) break
    const row = block + start
    const unshared = load<u8>(row) as usize
    const keyLength = prefixLength + unshared - keysFrom
    if (unshared < KEY_HEAD_BYTES || unshared > SHORT_MAX || keyLength > SHORT_MAX) break
    const restLength = unshared - KEY_HEAD_BYTES
    const hasSameHead = load<u64>(line) === load<u64>(line - LINE_BYTES)
    if (hasSameHead && memory.compare(rowBefore, row, 1 + restLength) === 0) break

    let at = row + 1 + restLength
    let tag = load<u8>(at++) as usize
    if (tag > SHORT_MAX) tag = (tag & SHORT_MAX) | ((load<u8>(at++) as usize) << 7)
    let written: u64 = 0
    let byte: u64 = 128
    for (let shift: u64 = 0; byte > 127 && shift < 56; shift += 7) {
      byte = load<u8>(at++)
      written |= (byte & 127) << shift
    }
    if (byte > 127 || (written as f64) > sequence) break
    // The tag of a delete is 0, and a record's value has at least its version.
    if (tag < 2 || at + tag - 1 > blockEnd || load<u8>(at) !== ROW_VERSION) break

    store<u32>(head, bswap(load<u32>(line)))
    store<u32>(head, bswap(load<u32>(line, 4)), 4)
    inline.always(move(head + KEY_HEAD_BYTES, row + 1, restLength))
    store<u8>(out++, keyLength)
    inline.always(move(out, key + keysFrom, keyLength))
    out += keyLength
    const valueLength = hasValues ? tag - 1 : 0
    if (valueLength > SHORT_MAX) store<u8>(out++, valueLength | 128)
    store<u8>(out++, valueLength > SHORT_MAX ? valueLength >> 7 : valueLength)
    inline.always(move(out, at, valueLength))
    out += valueLength
    rowBefore = row
  }
  return (count << 16) | (out - page)
}

function move(to: usize, from: usize, count: usize): void {
  for (let i: usize = 0; i < count; i += STEP) v128.store(to + i, v128.load(from + i))
}
