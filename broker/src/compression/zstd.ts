/**
 * Decodes zstd with its reference decoder, which the package zstddec has as WebAssembly. That
 * package's own wrapper starts asynchronously and drops the decoder's errors, so it is not used.
 */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Flaws } from './flaws.ts'
import { DamageError, TooLargeError } from './output.ts'
import { Instance, Module } from './wasm.ts'
import { findFlaws, openWindow, WINDOW_BYTES_MAX } from './zstd-frames.ts'

interface Decoder {
  readonly memory: { readonly buffer: ArrayBuffer }
  malloc(sizeBytes: number): number
  free(at: number): void
  ZSTD_createDCtx(): number
  ZSTD_freeDCtx(context: number): void
  /** @returns the decoded length, or an error as a negative number */
  ZSTD_decompress(to: number, roomBytes: number, from: number, sizeBytes: number): number
  /** @returns 0 at the end of a frame, or an error as a negative number */
  ZSTD_decompressStream(context: number, output: number, input: number): number
}

/** Decodes `sizeBytes` at `from` to the room behind them. @returns as ZSTD_decompress() */
type Way = (decoder: Decoder, from: number, sizeBytes: number, roomBytes: number) => number

/** ZSTD_error_dstSize_tooSmall. */
const NO_ROOM = -70
const NOT_ONE_STREAM = -1
const FIRST_ROOM_BYTES = 4 * 1024 * 1024
/** A stream's output and input are each { address, size, position }, in words. */
const CURSOR_BYTES = 12
/** A module in base64 begins with its magic. */
const MODULE_TEXT = /AGFzbQ[\w+/=]+/

let compiled: object | undefined
/** The memory of an instance never shrinks, so the garbage collector may take all of it. */
let spare: WeakRef<Decoder> | undefined
/** The memory of the last call in that instance. It holds the result until the next call. */
let held = 0

export function decodeZstd(input: Buffer, sizeBytesMax: number, flaws: Flaws): Buffer {
  const streamed = decode(input, sizeBytesMax, asStream)
  const decoded = typeof streamed === 'number' ? decode(input, sizeBytesMax, atOnce) : streamed
  if (typeof decoded === 'number') throw new DamageError(`its decoder reports error ${-decoded}`)
  findFlaws(input, decoded.length, decoded === streamed, flaws)
  return decoded
}

/** Takes several frames, and blocks of any size, which earlier releases have stored. */
const atOnce: Way = (decoder, from, sizeBytes, roomBytes) =>
  decoder.ZSTD_decompress(from + sizeBytes, roomBytes, from, sizeBytes)

/** Takes one frame, and checks the decoded size of each block, as Java's consumer does. */
const asStream: Way = (decoder, from, sizeBytes, roomBytes) => {
  const windowBytes = Math.min(roomBytes, WINDOW_BYTES_MAX)
  openWindow(Buffer.from(decoder.memory.buffer, from, sizeBytes), windowBytes)
  const [output, input] = [from - 2 * CURSOR_BYTES, from - CURSOR_BYTES]
  // The memory may grow in a call, which ends all views of it.
  const cursors = (): Uint32Array => new Uint32Array(decoder.memory.buffer, output, 6)
  // The last byte comes late: a frame that is whole in one call is decoded without the check.
  cursors().set([from + sizeBytes, windowBytes, 0, from, sizeBytes - 1, 0])
  const context = sizeBytes === 0 ? 0 : decoder.ZSTD_createDCtx()
  if (context === 0) return NOT_ONE_STREAM
  const isOpen = decoder.ZSTD_decompressStream(context, output, input) > 0
  cursors()[4] = sizeBytes
  const state = isOpen ? decoder.ZSTD_decompressStream(context, output, input) : NOT_ONE_STREAM
  decoder.ZSTD_freeDCtx(context)
  const [, , length, , , readBytes] = cursors()
  if (state === 0 && readBytes === sizeBytes) return length
  return state > 0 && length === roomBytes ? NO_ROOM : NOT_ONE_STREAM
}

/** @returns the decoded bytes, or the decoder's error */
function decode(input: Buffer, sizeBytesMax: number, way: Way): Buffer | number {
  const decoder = spare?.deref() ?? newDecoder()
  // Frames need not tell their decoded length.
  for (let wanted = Math.max(FIRST_ROOM_BYTES, 8 * input.length); ; wanted *= 8) {
    const roomBytes = Math.min(wanted, sizeBytesMax)
    const heldBytes = 2 * CURSOR_BYTES + input.length + roomBytes
    decoder.free(held)
    held = heldBytes < 2 ** 31 ? decoder.malloc(heldBytes) : 0
    if (held === 0) throw new TooLargeError()
    const from = held + 2 * CURSOR_BYTES
    // Not set(), which moves shared memory byte by byte.
    Buffer.from(decoder.memory.buffer).fill(input, from, from + input.length)
    const length = way(decoder, from, input.length, roomBytes)
    if (length >= 0) return Buffer.from(decoder.memory.buffer, from + input.length, length)
    if (length !== NO_ROOM) return length
    if (roomBytes === sizeBytesMax) throw new TooLargeError()
  }
}

function newDecoder(): Decoder {
  if (compiled === undefined) {
    const source = readFileSync(createRequire(import.meta.url).resolve('zstddec/stream'), 'latin1')
    compiled = new Module(Buffer.from(MODULE_TEXT.exec(source)?.[0] ?? '', 'base64'))
  }
  const imports = { env: { emscripten_notify_memory_growth() {} } }
  const decoder = new Instance(compiled, imports).exports as Decoder
  spare = new WeakRef(decoder)
  held = 0
  return decoder
}
