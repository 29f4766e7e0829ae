/**
 * Decides when objects that are not full are uploaded. A round uploads those of all shards that
 * wait for it. Until then batches gather, so a busy bucket gets fewer and larger objects.
 */
import { clock, type Timer } from 'waymark/internal'

/** Seals a shard's open object. Resolves when its upload has ended, and never rejects. */
export type Seal = () => Promise<void>

export class UploadRounds {
  readonly #intervalMs: number
  readonly #busyIntervalMs: number
  readonly #waiting = new Set<Seal>()
  #underWay = 0
  #begunAt = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined
  /** The next round begins at the end of this turn of the event loop. */
  #isDue = false

  /**
   * @param intervalMs from the beginning of a round to that of the next
   * @param busyIntervalMs the same while a round is under way, if that is longer
   */
  constructor(intervalMs: number, busyIntervalMs = 0) {
    this.#intervalMs = intervalMs
    this.#busyIntervalMs = Math.max(intervalMs, busyIntervalMs)
  }

  /** The next round calls `seal`, once. */
  join(seal: Seal): void {
    this.#waiting.add(seal)
    if (this.#timer === undefined) this.#schedule()
  }

  leave(seal: Seal): void {
    this.#waiting.delete(seal)
    if (this.#waiting.size === 0) this.#stopTimer()
  }

  /** A shard has uploaded a full object. The interval begins anew, unless other shards wait. */
  restart(seal: Seal): void {
    this.leave(seal)
    if (this.#waiting.size === 0) this.#begunAt = clock.monotonicMs()
  }

  #stopTimer(): void {
    clock.clear(this.#timer)
    this.#timer = undefined
  }

  #schedule(): void {
    if (this.#isDue || this.#waiting.size === 0) return
    const intervalMs = this.#underWay > 0 ? this.#busyIntervalMs : this.#intervalMs
    const waitMs = this.#begunAt + intervalMs - clock.monotonicMs()
    if (waitMs > 0) {
      this.#timer = clock.setTimeout(this.#begin, waitMs)
      return
    }
    // Batches that come in the same turn share an object.
    this.#isDue = true
    clock.setImmediate(this.#begin)
  }

  readonly #begin = (): void => {
    this.#isDue = false
    this.#timer = undefined
    if (this.#waiting.size === 0) return
    const seals = [...this.#waiting]
    this.#waiting.clear()
    this.#begunAt = clock.monotonicMs()
    this.#underWay++
    void Promise.all(seals.map(seal => seal())).then(() => {
      this.#underWay--
      this.#stopTimer()
      this.#schedule()
    })
  }
}
