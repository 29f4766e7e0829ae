/**
 * Decodes snappy as Kafka's clients write it: one plain block, or the framing of Java's clients.
 * Unlike the decoders of npm it notices all damage, and has no buffer to allocate for each block.
 *
 *   framing   magic | i32 version | i32 oldest version | (i32 length, block) ...
 *   block     varint decoded length | elements, each with its kind in the low two bits of its tag
 */
import type { Flaws } from './flaws.ts'
import { DamageError, expectUpTo, Output } from './output.ts'

const FRAMING_MAGIC = Buffer.from([0x82, ...Buffer.from('SNAPPY'), 0])
const FRAMING_HEADER_BYTES = 16

const LITERAL = 0
const NEAR_COPY = 1
const COPY = 2
/** The length of a longer literal follows its tag, in one to four bytes. */
const SHORT_LITERAL_MAX = 60

export function decodeSnappy(input: Buffer, sizeBytesMax: number, flaws: Flaws): Buffer {
  const output = new Output(input, sizeBytesMax)
  if (!hasHeaderAt(input, 0)) {
    decodeBlock(input, 0, input.length, output)
    return output.view()
  }
  for (let at = 0; at < input.length; ) {
    if (hasHeaderAt(input, at)) {
      const isUsual = input.readInt32BE(at + 8) === 1 && input.readInt32BE(at + 12) === 1
      // Only Java reads joined streams, and kafka-python knows the framing by its versions.
      if (at > 0 || !isUsual) flaws.isUnusual = true
      at += FRAMING_HEADER_BYTES
      continue
    }
    expectUpTo(at + 4, input.length)
    const end = at + 4 + input.readUInt32BE(at)
    expectUpTo(end, input.length)
    decodeBlock(input, at + 4, end, output)
    at = end
  }
  return output.view()
}

function hasHeaderAt(input: Buffer, at: number): boolean {
  if (input[at] !== FRAMING_MAGIC[0] || at + FRAMING_HEADER_BYTES > input.length) return false
  return FRAMING_MAGIC.compare(input, at, at + FRAMING_MAGIC.length) === 0
}

function decodeBlock(input: Buffer, from: number, end: number, output: Output): void {
  let at = from
  let sizeBytes = 0
  for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
    if (at === end || shift > 28) throw new DamageError('a block has no length')
    byte = input[at++]
    sizeBytes += (byte & 0x7f) * 2 ** shift
  }
  output.floor = output.length
  for (;;) {
    at = output.decodePlain('snappy', at, end)
    if (at === end) break
    const tag = input[at++]
    const kind = tag & 3
    let count = (tag >> 2) + 1
    if (kind === LITERAL) {
      if (count > SHORT_LITERAL_MAX) {
        const width = count - SHORT_LITERAL_MAX
        expectUpTo(at + width, end)
        count = input.readUIntLE(at, width) + 1
        at += width
      }
      expectUpTo(at + count, end)
      output.literal(at, count)
      at += count
    } else if (kind === NEAR_COPY) {
      expectUpTo(at + 1, end)
      output.repeat(((tag >> 5) << 8) | input[at++], ((tag >> 2) & 7) + 4)
    } else if (kind === COPY) {
      expectUpTo(at + 2, end)
      output.repeat(input[at] | (input[at + 1] << 8), count)
      at += 2
    } else {
      expectUpTo(at + 4, end)
      output.repeat(input.readUInt32LE(at), count)
      at += 4
    }
  }
  if (output.length - output.floor !== sizeBytes) {
    throw new DamageError('a block is not as long as it says')
  }
}
