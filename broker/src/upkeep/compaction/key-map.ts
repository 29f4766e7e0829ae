/**
 * The newest offset of each key: a hash table with open addressing, in one ArrayBuffer that is
 * transferred between threads. 128 bits of a key's SHA-256 stand for the key, so an entry has the
 * same size for all keys, and no producer can make two keys collide.
 *
 *   f64 number of keys | f64 offset + 1 of each slot, 0 if it is free | 4 i32 of each slot's digest
 */
import { hash } from 'node:crypto'

const DIGEST_WORDS = 4
const HEAD_BYTES = 8
const SLOT_BYTES = 8 + 4 * DIGEST_WORDS
const LOAD_MAX = 3 / 4

/** The memory of an empty map for so many keys, or for as many as fit into `sizeBytesMax`. */
export function keyMapMemory(keys: number, sizeBytesMax: number): ArrayBuffer {
  const slots = Math.min(keys / LOAD_MAX + 1, (sizeBytesMax - HEAD_BYTES) / SLOT_BYTES)
  return new ArrayBuffer(HEAD_BYTES + SLOT_BYTES * Math.max(2, Math.floor(slots)))
}

export class KeyMap {
  readonly #count: Float64Array
  readonly #offsets: Float64Array
  readonly #digests: Int32Array
  /** The digest of the key that was looked up last. */
  readonly #digest = new Int32Array(DIGEST_WORDS)

  /** @param memory from keyMapMemory() */
  constructor(memory: ArrayBuffer) {
    const slots = (memory.byteLength - HEAD_BYTES) / SLOT_BYTES
    this.#count = new Float64Array(memory, 0, 1)
    this.#offsets = new Float64Array(memory, HEAD_BYTES, slots)
    this.#digests = new Int32Array(memory, HEAD_BYTES + 8 * slots)
  }

  /** -1: the map does not have the key. */
  get(key: Uint8Array): number {
    return this.#offsets[this.#slotOf(key)] - 1
  }

  /** @returns false: the key is new, and the map is full */
  set(key: Uint8Array, offset: number): boolean {
    const slot = this.#slotOf(key)
    if (this.#offsets[slot] === 0) {
      if (this.#count[0] + 1 > this.#offsets.length * LOAD_MAX) return false
      this.#count[0]++
      this.#digests.set(this.#digest, slot * DIGEST_WORDS)
    }
    this.#offsets[slot] = offset + 1
    return true
  }

  /** The slot that has the key, or the free one that would get it. */
  #slotOf(key: Uint8Array): number {
    // A digest as text takes half the time of one in a Buffer.
    const text = hash('sha256', key, 'binary')
    const digest = this.#digest
    for (let i = 0; i < 4 * DIGEST_WORDS; i++) {
      digest[i >> 2] = (digest[i >> 2] << 8) | text.charCodeAt(i)
    }
    const offsets = this.#offsets
    const digests = this.#digests
    for (let slot = (digest[0] >>> 0) % offsets.length; ; slot = (slot + 1) % offsets.length) {
      if (offsets[slot] === 0) return slot
      let same = 0
      while (same < DIGEST_WORDS && digests[slot * DIGEST_WORDS + same] === digest[same]) same++
      if (same === DIGEST_WORDS) return slot
    }
  }
}
