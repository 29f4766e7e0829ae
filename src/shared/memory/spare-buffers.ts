/**
 * Large buffers that can be used again. New ones are dear: the system fills their pages with zeros,
 * and V8 runs a full garbage collection for every few of them.
 */
import { isArrayBuffer } from 'node:util/types'
import { clock, type Timer } from '../clock.ts'
import { freeBuffer } from './bulk-bytes.ts'

const SPARE_BYTES_MAX = 96 * 1024 * 1024
const IDLE_MS = 500

interface Stock<Memory> {
  readonly spares: Memory[]
  isUsed: boolean
}

export class SpareBuffers<Memory extends ArrayBufferLike = ArrayBuffer> {
  /** The limit of all spares together. */
  bytesMax: number = SPARE_BYTES_MAX
  /** The spares of a size are freed when none was taken for one or two such intervals. */
  idleMs: number = IDLE_MS
  readonly #steps: number
  readonly #allocate: (sizeBytes: number) => Memory
  /** The size that was given last comes last. */
  readonly #bySize = new Map<number, Stock<Memory>>()
  #spareBytes = 0
  /** Runs while there is a stock. */
  #timer: Timer | undefined

  /**
   * @param steps sizes from one power of 2 to the next; itself a power of 2
   * @param allocate default: ordinary memory
   */
  constructor(steps: number, allocate?: (sizeBytes: number) => Memory) {
    this.#allocate = allocate ?? (sizeBytes => Buffer.allocUnsafeSlow(sizeBytes).buffer as Memory)
    this.#steps = steps
  }

  /**
   * The beginning of a buffer with any contents. A new one is larger by less than a step.
   * @param growthMax a spare may have so many times `sizeBytes`. The smallest one is taken
   */
  take(sizeBytes: number, growthMax = 1): Buffer<Memory> {
    const roomBytes = this.#roomFor(sizeBytes)
    let spare = this.#takeSpare(roomBytes)
    for (let bytes = roomBytes; spare === undefined; spare = this.#takeSpare(bytes)) {
      bytes = this.#roomFor(bytes + 1)
      if (bytes > growthMax * sizeBytes) break
    }
    return Buffer.from(spare ?? this.#allocate(roomBytes), 0, sizeBytes) as Buffer<Memory>
  }

  /** @param memory from take(); no view on it may be used any more */
  give(memory: Memory): void {
    const { byteLength } = memory
    if (!this.#makeRoom(byteLength)) {
      drop(memory)
      return
    }
    const stock = this.#bySize.get(byteLength) ?? { spares: [], isUsed: true }
    this.#bySize.delete(byteLength)
    this.#bySize.set(byteLength, stock)
    stock.spares.push(memory)
    this.#spareBytes += byteLength
    this.#timer ??= clock.setInterval(() => this.#freeIdle(), this.idleMs).unref()
  }

  /** Frees all spares, and leaves no timer. */
  clear(): void {
    for (const { spares } of this.#bySize.values()) spares.forEach(drop)
    this.#bySize.clear()
    this.#spareBytes = 0
    clock.clear(this.#timer)
    this.#timer = undefined
  }

  #roomFor(sizeBytes: number): number {
    const stepBytes = Math.max(1, 2 ** (31 - Math.clz32(sizeBytes)) / this.#steps)
    return Math.ceil(sizeBytes / stepBytes) * stepBytes
  }

  #takeSpare(sizeBytes: number): Memory | undefined {
    const stock = this.#bySize.get(sizeBytes)
    if (stock === undefined) return undefined
    stock.isUsed = true
    if (stock.spares.length > 0) this.#spareBytes -= sizeBytes
    return stock.spares.pop()
  }

  /** Frees spares of other sizes, which a past load may have left. */
  #makeRoom(neededBytes: number): boolean {
    const fits = (): boolean => this.#spareBytes + neededBytes <= this.bytesMax
    if (fits() || neededBytes > this.bytesMax) return fits()
    for (const [sizeBytes, { spares }] of this.#bySize) {
      while (sizeBytes !== neededBytes && spares.length > 0 && !fits()) {
        this.#spareBytes -= sizeBytes
        drop(spares.pop() as Memory)
      }
    }
    return fits()
  }

  #freeIdle(): void {
    for (const [sizeBytes, stock] of this.#bySize) {
      if (!stock.isUsed) {
        this.#bySize.delete(sizeBytes)
        this.#spareBytes -= sizeBytes * stock.spares.length
        stock.spares.forEach(drop)
      }
      stock.isUsed = false
    }
    if (this.#bySize.size === 0) this.clear()
  }
}

/** Only the garbage collector can free shared memory. */
function drop(memory: ArrayBufferLike): void {
  if (isArrayBuffer(memory)) freeBuffer(memory as ArrayBuffer)
}
