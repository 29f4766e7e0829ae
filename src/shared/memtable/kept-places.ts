/**
 * The places of the fetches that a worker serves in one shard. A calling thread has its own in its
 * router. They may know rows that are never committed, so a rebuild has to drop them.
 */
import { compareBytes } from '../../codec/bytes.ts'
import { murmur2 } from '../../codec/murmur2.ts'
import { ExtentsPlace } from './extents-place.ts'

/** As many as one fetch may name; about 1 kB each. */
const PLACES_MAX = 10_000

export class KeptPlaces {
  readonly #byHash = new Map<number, ExtentsPlace>()

  /** @param tp is copied */
  of(tp: Uint8Array): ExtentsPlace {
    // With 30 bits, V8 keeps the hash as a small integer.
    const hash = murmur2(tp) >>> 2
    const kept = this.#byHash.get(hash)
    if (kept !== undefined && compareBytes(kept.tp, tp) === 0) return kept
    if (this.#byHash.size === PLACES_MAX) this.#byHash.clear()
    const place = new ExtentsPlace(new Uint8Array(tp))
    this.#byHash.set(hash, place)
    return place
  }
}
