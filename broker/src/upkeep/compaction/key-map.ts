/**
 * The newest offset of each key: a hash table with open addressing. 128 bits of a key's SHA-256
 * stand for the key, so an entry has the same size for all keys, and no producer can make two keys
 * collide.
 */
import { hash } from 'node:crypto'

const DIGEST_WORDS = 4
const SLOT_BYTES = 8 + 4 * DIGEST_WORDS
const LOAD_MAX = 3 / 4

/** A map has room for `keys`, or for as many as fit into `sizeBytesMax`. */
export interface MapSize {
  readonly keys: number
  readonly sizeBytesMax: number
}

/** The size of a map that has room for so many keys. */
export function bytesForKeys(keys: number): number {
  return Math.ceil(keys / LOAD_MAX + 1) * SLOT_BYTES
}

export class KeyMap {
  #count = 0
  /** The offset + 1 of each slot, or 0 if the slot is free. */
  readonly #offsets: Float64Array
  readonly #digests: Int32Array
  /** The digest of the key that was looked up last. */
  readonly #digest = new Int32Array(DIGEST_WORDS)

  constructor({ keys, sizeBytesMax }: MapSize) {
    const slots = Math.max(2, Math.floor(Math.min(keys / LOAD_MAX + 1, sizeBytesMax / SLOT_BYTES)))
    this.#offsets = new Float64Array(slots)
    this.#digests = new Int32Array(slots * DIGEST_WORDS)
  }

  /** -1: the map does not have the key. */
  get(key: Uint8Array): number {
    return this.#offsets[this.#slotOf(key)] - 1
  }

  /** @returns false: the key is new, and the map is full */
  set(key: Uint8Array, offset: number): boolean {
    const slot = this.#slotOf(key)
    if (this.#offsets[slot] === 0) {
      if (this.#count + 1 > this.#offsets.length * LOAD_MAX) return false
      this.#count++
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
