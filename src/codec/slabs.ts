/** Short copies of bytes, which share buffers. */
import { markAsUntransferable } from 'node:worker_threads'
import { type ByteWriter, copyBytes } from './bytes.ts'

const SLAB_BYTES = 16_384
const SLAB_PART_MAX: number = SLAB_BYTES / 4

/**
 * Copies bytes. Short copies share a buffer, because allocating a buffer takes longer than copying.
 * The shared buffer stays in memory until the last of its copies is gone.
 */
class Slab {
  /** Kept beside its view, whose getter is a call into V8. */
  #buffer = newSlab()
  #view = new DataView(this.#buffer)
  #used = 0

  copy(source: DataView, start: number, length: number): Uint8Array {
    if (length > SLAB_PART_MAX) {
      return new Uint8Array(new Uint8Array(source.buffer, source.byteOffset + start, length))
    }
    if (this.#used + length > SLAB_BYTES) {
      this.#buffer = newSlab()
      this.#view = new DataView(this.#buffer)
      this.#used = 0
    }
    const at = this.#used
    this.#used += length
    copyBytes(source, start, this.#view, at, length)
    return new Uint8Array(this.#buffer, at, length)
  }
}

/** As with Node's pool of Buffers, a transfer of one copy must not take the others away. */
function newSlab(): ArrayBuffer {
  const buffer = new ArrayBuffer(SLAB_BYTES)
  markAsUntransferable(buffer)
  return buffer
}

/** Two, so that no write under way lies in a buffer that a caller can reach. */
const ownSlab = new Slab()
const callersSlab = new Slab()

/** A copy that no caller gets. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  return ownSlab.copy(new DataView(bytes.buffer, bytes.byteOffset, bytes.length), 0, bytes.length)
}

/** As copyOf(out.view()), without making two views. */
export function copyOfWritten(out: ByteWriter): Uint8Array {
  return ownSlab.copy(out.dataView, 0, out.length)
}

/** A copy for a caller, of `length` bytes from `start` on. */
export function copyOfPart(source: DataView, start: number, length: number): Uint8Array {
  return callersSlab.copy(source, start, length)
}
