/**
 * Decodes small LZ4 blocks in half the time of lz4-wasm, with the loop of assembly/lz4.ts. It
 * works in the memory of hash.ts: the hash's state | input | slack | output | slack.
 *
 * Invariants
 *  1. The loop reports no error. It declines damaged bytes, and lz4-wasm then says what is wrong.
 *  2. The loop copies only from this block's input and output. What it reads beyond them is left
 *     from an earlier block, and never stays in the result.
 *  3. Where the loop cannot run (no SIMD, or a build without it), lz4-wasm does all the work.
 */
import { WORK_INPUT, WORK_MEMORY } from './hash.ts'
import { LZ4_BASE64 } from './lz4-binary.ts'
import { loadLoop } from './work-loops.ts'

const BYTES_MAX: number = WORK_INPUT.length
const INPUT_AT: number = WORK_INPUT.byteOffset
const OUTPUT_AT = 32_768
const { buffer } = WORK_MEMORY

type Decode = (at: number, end: number, first: number, last: number) => number

/** Undefined before the first block; null if the loop cannot run. */
let decode: Decode | null | undefined

/**
 * @param from where the sequences begin in `bytes`
 * @returns a view that is valid until the next hash or decompression on this thread; undefined if
 *   the loop declines the block
 */
export function decodeSmallBlock(
  bytes: Uint8Array,
  from: number,
  sizeBytes: number,
): Uint8Array | undefined {
  if (bytes.length > BYTES_MAX || sizeBytes > BYTES_MAX) return undefined
  if (decode === undefined) decode = loadLoop<Decode>(LZ4_BASE64, 'decode')
  if (decode === null) return undefined
  WORK_INPUT.set(bytes)
  const isValid = decode(INPUT_AT + from, INPUT_AT + bytes.length, OUTPUT_AT, OUTPUT_AT + sizeBytes)
  return isValid ? new Uint8Array(buffer, OUTPUT_AT, sizeBytes) : undefined
}
