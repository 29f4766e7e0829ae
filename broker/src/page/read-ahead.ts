/**
 * Reads the next extents of a search side by side, with one GET for those that lie near each other.
 * It begins with one extent and then takes ever more, so a search that ends early wastes little.
 *
 * Invariants
 *  1. It holds one window of extents at a time, of at most WINDOW_BYTES_MAX.
 *  2. All windows together read no more than the search's limit of bytes.
 *  3. No GET outlives close().
 */
import { setMaxListeners } from 'node:events'
import { Slots } from 'waymark/internal'
import { inTurns } from '../base/in-slices.ts'
import { joining, type Wanted } from '../log/read/joined-ranges.ts'
import { keyOfRange, type ObjectRange } from '../log/read/piece-cache.ts'

const GROWTH = 4
const WINDOW_EXTENTS_MAX = 1024
const WINDOW_BYTES_MAX = 8 * 1024 * 1024
const GETS_AT_ONCE = 8

type Get = (range: ObjectRange, signal: AbortSignal) => Promise<Buffer>

export class ReadAhead {
  readonly #get: Get
  readonly #gets = new Slots(GETS_AT_ONCE)
  readonly #ended = new AbortController()
  /** By the key of an extent. undefined: its range did not fit into the window. */
  readonly #window = new Map<string, (() => Promise<Buffer>) | undefined>()
  #extentsMax = 1
  #leftBytes: number

  constructor(bytesMax: number, get: Get) {
    this.#leftBytes = bytesMax
    this.#get = get
    setMaxListeners(0, this.#ended.signal)
  }

  /** Whether the extent lies beyond the window. */
  lacks(extent: ObjectRange): boolean {
    return !this.#window.has(keyOfRange(extent))
  }

  /** Replaces the window. @param coming the extents in the order in which they will be needed */
  async begin(coming: AsyncIterable<ObjectRange>): Promise<void> {
    const wanted: Wanted[] = []
    let roomBytes = Math.min(WINDOW_BYTES_MAX, this.#leftBytes)
    let wantedBytes = 0
    this.#window.clear()
    for await (const extent of coming) {
      wantedBytes += extent.sizeBytes
      if (wantedBytes > roomBytes) break
      this.#window.set(keyOfRange(extent), undefined)
      if (wanted.push({ extent, rank: wanted.length }) === this.#extentsMax) break
    }
    this.#extentsMax = Math.min(GROWTH * this.#extentsMax, WINDOW_EXTENTS_MAX)
    // Compaction leaves extents without bytes.
    for (const range of await inTurns(joining(wanted.filter(one => one.extent.sizeBytes > 0)))) {
      if (range.sizeBytes > roomBytes) continue
      roomBytes -= range.sizeBytes
      this.#leftBytes -= range.sizeBytes
      const reading = this.#gets.run(() => this.#get(range, this.#ended.signal))
      // The search meets the failure if it gets as far as one of these extents.
      reading.catch(() => {})
      for (const { extent } of range.parts) {
        const from = extent.position - range.position
        const cut = async (): Promise<Buffer> =>
          (await reading).subarray(from, from + extent.sizeBytes)
        this.#window.set(keyOfRange(extent), cut)
      }
    }
  }

  /** undefined: the caller has to read the extent itself. */
  take(extent: ObjectRange): Promise<Buffer> | undefined {
    return this.#window.get(keyOfRange(extent))?.()
  }

  close(): void {
    this.#window.clear()
    this.#ended.abort()
  }
}
