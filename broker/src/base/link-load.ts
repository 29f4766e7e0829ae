/** Counts the transfers that share one direction of a link, and tells what each of them proves. */
import { clock } from 'waymark/internal'

/** What a transfer has met. */
export interface Passage {
  readonly tookMs: number
  /** The mean of the bytes that were under way meanwhile, with its own. */
  readonly loadBytes: number
  /**
   * The link has carried at least so many bytes meanwhile. Transfers share it evenly, so a small
   * one proves little about large ones beside it.
   */
  readonly provenBytes: number
}

export class LinkLoad {
  /** The bytes of the transfers under way. */
  sizeBytes = 0
  #count = 0
  /** The integrals of these two over time, until #changedAt. */
  #byteMs = 0
  #countMs = 0
  #changedAt = 0

  /** @returns the function to call at the transfer's end */
  begin(sizeBytes: number): () => Passage {
    const begunAt = this.#add(1, sizeBytes)
    const [byteMs, countMs] = [this.#byteMs, this.#countMs]
    return () => {
      const tookMs = this.#add(-1, -sizeBytes) - begunAt
      if (tookMs <= 0) return { tookMs: 0, loadBytes: sizeBytes, provenBytes: sizeBytes }
      const loadBytes = (this.#byteMs - byteMs) / tookMs
      const count = (this.#countMs - countMs) / tookMs
      return { tookMs, loadBytes, provenBytes: Math.min(loadBytes, count * sizeBytes) }
    }
  }

  /** @returns the present time */
  #add(count: number, sizeBytes: number): number {
    const now = clock.monotonicMs()
    this.#byteMs += this.sizeBytes * (now - this.#changedAt)
    this.#countMs += this.#count * (now - this.#changedAt)
    this.#changedAt = now
    this.#count += count
    this.sizeBytes += sizeBytes
    return now
  }
}
