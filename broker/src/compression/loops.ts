/**
 * The loops that decode LZ4 and snappy and walk through records, in WebAssembly, and their memory:
 *
 *   a window on the input | slack | the output | slack
 *
 * Invariants
 *  1. The loops refuse nothing. Each stops before what is not plain, and TypeScript judges that. So
 *     all messages, flaws and limits are in the decoders and in log/record-checks.ts.
 *  2. A loop writes only within the output's room and its slack, and copies only from the block and
 *     from its own output. What it reads beyond these is of an earlier batch, and is never kept.
 *  3. A thread has one instance. Its memory never shrinks, so the garbage collector may take it
 *     between two batches.
 *  4. Where they cannot run (no SIMD, no address space), TypeScript does all the work.
 */
import { LOOPS_BASE64 } from './loops-binary.ts'
import { Instance, Module } from './wasm.ts'

/** A loop may read or overwrite so many bytes behind an end. */
export const SLACK = 32
/** The input is copied piece by piece: the copy stays in the CPU's cache, and costs no memory. */
export const WINDOW_BYTES: number = 64 * 1024

const OUTPUT_AT = WINDOW_BYTES + 2 * SLACK
/** So that no sum of an address and a length overflows. */
const OUTPUT_BYTES_MAX = 2 ** 30
const PAGE_BYTES = 64 * 1024
const SIZE_MAX = 2 ** 31 - 1

type Decode = (at: number, end: number, to: number, room: number, floor: number) => number

interface Global {
  readonly value: number
}

/** broker/assembly/loops.ts describes them. */
interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): number }
  readonly lz4: Decode
  readonly snappy: Decode
  walk(at: number, last: number, count: number, sizeMax: number, needsKeys: boolean): number
  readonly outputEnd: Global
  readonly copyAt: Global
  readonly deltaMin: Global
  readonly deltaMax: Global
}

/** Positions in the output, as Output has them. */
interface Progress {
  length: number
  copyAt: number
  readonly room: number
  readonly floor: number
}

let compiled: object | undefined
/** It is not tried again: V8 collects all garbage before it finds no room for a memory. */
let hasFailed = false
let spare: WeakRef<Loops> | undefined

export class Loops {
  /** The room for the output, and its slack. grow() ends this view and all views of it. */
  output: Buffer = Buffer.alloc(0)
  #window = this.output
  readonly #exports: Exports

  private constructor() {
    compiled ??= new Module(Buffer.from(LOOPS_BASE64, 'base64'))
    this.#exports = new Instance(compiled).exports as Exports
  }

  /** The last caller's loops, or new ones with so much room; undefined: they cannot run here. */
  static spare(roomBytes: number): Loops | undefined {
    const known = spare?.deref()
    if (known !== undefined || hasFailed) return known
    try {
      const loops = new Loops()
      if (!loops.grow(roomBytes)) return undefined
      spare = new WeakRef(loops)
      return loops
    } catch {
      hasFailed = true
      return undefined
    }
  }

  /** The loops in whose memory the bytes lie. */
  static holding(bytes: Buffer): Loops | undefined {
    const loops = spare?.deref()
    return loops?.output.buffer === bytes.buffer ? loops : undefined
  }

  /** Makes room for so many bytes of output, and keeps those that are there. @returns whether */
  grow(roomBytes: number): boolean {
    if (roomBytes > OUTPUT_BYTES_MAX) return false
    const { memory } = this.#exports
    try {
      memory.grow(
        Math.ceil((OUTPUT_AT + roomBytes + SLACK - memory.buffer.byteLength) / PAGE_BYTES),
      )
    } catch {
      return false
    }
    this.#window = Buffer.from(memory.buffer, 0, WINDOW_BYTES)
    this.output = Buffer.from(memory.buffer, OUTPUT_AT)
    return true
  }

  /** Copies 1 to WINDOW_BYTES bytes to the start of the window. */
  load(input: Buffer): void {
    // Not set(), which moves shared memory byte by byte.
    this.#window.fill(input, 0, input.length)
  }

  /** Decodes the plain sequences between two places in the window. @returns where it has stopped */
  lz4(from: number, end: number, output: Progress): number {
    const at = this.#decode(this.#exports.lz4, from, end, output)
    if (at > from) output.copyAt = this.#exports.copyAt.value - OUTPUT_AT
    return at
  }

  /** The same for the elements of snappy. */
  snappy(from: number, end: number, output: Progress): number {
    return this.#decode(this.#exports.snappy, from, end, output)
  }

  /**
   * Checks that the bytes are `count` plain records, with keys if these are needed.
   * @param records bytes that these loops are holding()
   * @returns the bounds of their timestamp deltas; undefined: RecordReader has to judge them
   */
  walk(
    { byteOffset: at, length }: Buffer,
    count: number,
    recordBytesMax: number,
    needsKeys: boolean,
  ): { min: number; max: number } | undefined {
    const { walk, deltaMin, deltaMax } = this.#exports
    const sizeMax = Math.min(recordBytesMax, SIZE_MAX)
    const isPlain = count > 0 && sizeMax > 0 && walk(at, at + length, count, sizeMax, needsKeys)
    return isPlain ? { min: deltaMin.value, max: deltaMax.value } : undefined
  }

  #decode(loop: Decode, from: number, end: number, output: Progress): number {
    const { length, room, floor } = output
    const at = loop(from, end, OUTPUT_AT + length, OUTPUT_AT + room, OUTPUT_AT + floor)
    output.length = this.#exports.outputEnd.value - OUTPUT_AT
    return at
  }
}
