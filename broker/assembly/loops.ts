/**
 * The hot loops of a batch's check, in AssemblyScript. broker/src/compression/loops.ts calls them,
 * and has their invariants. All positions are addresses in the module's memory.
 *
 * Bytes are moved in steps of STEP, so a loop reads and writes up to a step beyond a run. What it
 * writes there is behind the output's end, and the next run overwrites it.
 */

const STEP: usize = 32
/** From this length on, a call of the engine's memmove() is faster than steps. */
const LONG_RUN: usize = 512

/** Where the output ends after lz4() or snappy(). */
export let outputEnd: usize = 0
/** Where the last copy of lz4() begins, if it has decoded anything. */
export let copyAt: usize = 0
/** The least and the greatest timestamp delta, after walk() has returned true. */
export let deltaMin: i32 = 0
export let deltaMax: i32 = 0

/**
 * Decodes the sequences of LZ4 that have a copy, and lie wholly before `end`.
 * @param to where the output ends; it may grow up to `room`
 * @param floor no copy begins below it
 * @returns where the first other sequence begins
 */
export function lz4(at: usize, end: usize, to: usize, room: usize, floor: usize): usize {
  let lastCopyAt = to
  while (at < end) {
    const token = load<u8>(at) as usize
    let next = at + 1
    let literals = token >> 4
    if (literals === 15) {
      let byte: usize
      do {
        byte = load<u8>(next++)
        literals += byte
      } while (byte === 255 && next < end)
    }
    const literalsAt = next
    next += literals + 2
    if (next > end) break
    const distance = load<u16>(next - 2) as usize
    // Without a branch: whether a copy's length is continued is hard to predict.
    const isContinued = (((token & 15) + 1) >> 4) as usize
    let byte = (load<u8>(next) as usize) & (0 - isContinued)
    let count = (token & 15) + 4 + byte
    next += isContinued
    while (byte === 255 && next <= end) {
      byte = load<u8>(next++)
      count += byte
    }
    const target = to + literals
    if (next > end || target + count > room || distance - 1 >= target - floor) break
    move(to, literalsAt, literals)
    repeat(target, distance, count)
    lastCopyAt = target
    to = target + count
    at = next
  }
  outputEnd = to
  copyAt = lastCopyAt
  return at
}

/** The same for the elements of a block of snappy. */
export function snappy(at: usize, end: usize, to: usize, room: usize, floor: usize): usize {
  while (at < end) {
    const tag = load<u8>(at) as usize
    const word = load<u32>(at, 1) as usize
    const kind = tag & 3
    const size = tag >> 2
    // Without branches: the kind of the next element is hard to predict.
    const near = ((tag >> 5) << 8) | (word & 255)
    let distance = select<usize>(near, word & 0xffff, kind === 1) & (0 - ((kind + 3) >> 2))
    let count = select<usize>((size & 7) + 4, size + 1, kind === 1)
    let next = at + select<usize>(kind + 1, size + 2, kind)
    let from = select<usize>(to - distance, at + 1, kind)
    if (kind === 3) {
      distance = word
      from = to - distance
      next = at + 5
    } else if ((tag & 0xf3) === 0xf0) {
      // The length of this literal follows its tag, in one to four bytes.
      const width = size - 59
      count = word & (0xffffffff >>> (32 - 8 * width))
      if (count >= end - at) break
      count++
      from += width
      next = from + count
    }
    if (next > end || to + count > room || distance > to - floor) break
    if (to - from >= count) move(to, from, count)
    else if (distance > 0) repeatPattern(to, distance, count)
    else break
    to += count
    at = next
  }
  outputEnd = to
  return at
}

/** The `count` bytes at `from` end at `to`, or before it. */
function move(to: usize, from: usize, count: usize): void {
  inline.always(moveStep(to, from))
  if (count <= STEP) return
  if (count >= LONG_RUN) memory.copy(to, from, count)
  else for (let i = STEP; i < count; i += STEP) inline.always(moveStep(to + i, from + i))
}

function moveStep(to: usize, from: usize): void {
  const second = v128.load(from, 16)
  v128.store(to, v128.load(from))
  v128.store(to, second, 16)
}

function repeat(to: usize, distance: usize, count: usize): void {
  if (distance >= count) move(to, to - distance, count)
  else repeatPattern(to, distance, count)
}

/** A copy that overlaps its source. Each round doubles the bytes that can be moved at once. */
function repeatPattern(to: usize, distance: usize, count: usize): void {
  const from = to - distance
  const end = to + count
  for (; to < end; to += to - from) move(to, from, min(to - from, end - to))
}

/**
 * Whether the bytes from `at` to `last` are `count` records with the offset deltas 0, 1, 2 and so
 * on, whose varints have at most four bytes. record-reader.ts describes a record.
 */
export function walk(at: usize, last: usize, count: u32, sizeMax: u32, needsKeys: bool): bool {
  let least = i32.MAX_VALUE
  let greatest = i32.MIN_VALUE
  for (let index: u32 = 0; index < count; index++) {
    const size = inline.always(varintAt(at))
    if (!isNatural(size) || naturalOf(size) > sizeMax) return false
    at += widthOf(size)
    const end = at + naturalOf(size)
    if (end > last) return false

    const time = inline.always(varintAt(++at))
    if (widthOf(time) === 0) return false
    const delta = (naturalOf(time) as i32) ^ (isNatural(time) ? 0 : -1)
    least = min(least, delta)
    greatest = max(greatest, delta)
    at += widthOf(time)
    const offset = inline.always(varintAt(at))
    if (!isNatural(offset) || naturalOf(offset) !== index) return false

    at = inline.always(behindField(at + widthOf(offset), end, !needsKeys))
    at = inline.always(behindField(at, end, true))
    if (at >= end) return false
    const headers = inline.always(varintAt(at))
    if (!isNatural(headers)) return false
    at += widthOf(headers)
    for (let left = naturalOf(headers); left > 0 && at <= end; left--) {
      at = behindField(behindField(at, end, false), end, true)
    }
    if (at !== end) return false
  }
  deltaMin = least
  deltaMax = greatest
  return at === last
}

const SIGN: u32 = 8
/** varintAt() of -1, which is the length of null. */
const NULL: u32 = SIGN | 1

/** @returns its zigzag bits << 3 | its width. One of more than four bytes is negative, width 0 */
function varintAt(at: usize): u32 {
  const word = load<u32>(at)
  let bits = word & 0x7f
  if (!(word & 0x80)) return (bits << 3) | 1
  bits |= (word >> 1) & 0x3f80
  if (!(word & 0x8000)) return (bits << 3) | 2
  bits |= (word >> 2) & 0x1fc000
  if (!(word & 0x800000)) return (bits << 3) | 3
  bits |= (word >> 3) & 0xfe00000
  return word & 0x80000000 ? SIGN : (bits << 3) | 4
}

function widthOf(varint: u32): u32 {
  return varint & 7
}

function isNatural(varint: u32): bool {
  return !(varint & SIGN)
}

function naturalOf(varint: u32): u32 {
  return varint >> 4
}

/** @returns where a length and its bytes end; beyond `end` if they are not plain */
function behindField(at: usize, end: usize, mayBeNull: bool): usize {
  if (at >= end) return end + 1
  const length = inline.always(varintAt(at))
  if (length === NULL && mayBeNull) return at + 1
  return isNatural(length) ? at + widthOf(length) + naturalOf(length) : end + 1
}
