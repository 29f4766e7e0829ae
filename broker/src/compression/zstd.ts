/**
 * Decodes zstd with its reference decoder, which the package zstddec has as WebAssembly. That
 * package's own wrapper starts asynchronously and drops the decoder's errors, so it is not used.
 */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Flaws } from './flaws.ts'
import { DamageError, TooLargeError } from './output.ts'
import { Instance, Module } from './wasm.ts'
import { findFlaws } from './zstd-frames.ts'

interface Decoder {
  readonly memory: { readonly buffer: ArrayBuffer }
  malloc(sizeBytes: number): number
  free(at: number): void
  /** @returns the decoded length, or an error as a negative number */
  ZSTD_decompress(to: number, roomBytes: number, from: number, sizeBytes: number): number
}

/** ZSTD_error_dstSize_tooSmall. */
const NO_ROOM = -70
const FIRST_ROOM_BYTES = 4 * 1024 * 1024
/** A module in base64 begins with its magic. */
const MODULE_TEXT = /AGFzbQ[\w+/=]+/

let compiled: object | undefined
/** The memory of an instance never shrinks, so the garbage collector may take all of it. */
let spare: WeakRef<Decoder> | undefined
/** The memory of the last call in that instance. It holds the result until the next call. */
let held = 0

export function decodeZstd(input: Buffer, sizeBytesMax: number, flaws: Flaws): Buffer {
  const decoded = decodeAtOnce(input, sizeBytesMax)
  findFlaws(input, decoded.length, flaws)
  return decoded
}

function decodeAtOnce(input: Buffer, sizeBytesMax: number): Buffer {
  const decoder = spare?.deref() ?? newDecoder()
  // Frames need not tell their decoded length.
  for (let wanted = Math.max(FIRST_ROOM_BYTES, 8 * input.length); ; wanted *= 8) {
    const roomBytes = Math.min(wanted, sizeBytesMax)
    decoder.free(held)
    held = input.length + roomBytes < 2 ** 31 ? decoder.malloc(input.length + roomBytes) : 0
    if (held === 0) throw new TooLargeError()
    const to = held + input.length
    // Not set(), which moves shared memory byte by byte.
    Buffer.from(decoder.memory.buffer).fill(input, held, held + input.length)
    const length = decoder.ZSTD_decompress(to, roomBytes, held, input.length)
    if (length >= 0) return Buffer.from(decoder.memory.buffer, to, length)
    if (length !== NO_ROOM) throw new DamageError(`its decoder reports error ${-length}`)
    if (roomBytes === sizeBytesMax) throw new TooLargeError()
  }
}

function newDecoder(): Decoder {
  if (compiled === undefined) {
    const source = readFileSync(createRequire(import.meta.url).resolve('zstddec'), 'latin1')
    compiled = new Module(Buffer.from(MODULE_TEXT.exec(source)?.[0] ?? '', 'base64'))
  }
  const imports = { env: { emscripten_notify_memory_growth() {} } }
  const decoder = new Instance(compiled, imports).exports as Decoder
  spare = new WeakRef(decoder)
  held = 0
  return decoder
}
