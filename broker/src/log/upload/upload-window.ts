/**
 * Limits the bytes that a broker uploads at once to those that keep its bucket busy. More would
 * only wait on the link, where no small batch can pass them.
 *
 * The window measures the rate of one upload alone, and compares it with that of several. It widens
 * while they do not slow each other, and narrows to two small objects when they do. A rate is the
 * bytes under way, divided by the duration of an upload (Little's law).
 */
import { clock, type Timer } from 'waymark/internal'

/** Uploads that end within this time hold up nobody for long, however many they are. */
const HARMLESS_MS = 150
/** The first large upload opens the window at once if it ends in this time, or as small ones do. */
const QUICK_MS = 120
const QUICK_COUNT = 16
const COUNT_MIN = 2
/** Up to so many objects are smaller than usual: together they are less than two. */
const NARROW_COUNT = 3
const NARROW_SHARE = 5 / 8
const SLOT_BYTES_MIN = 1024 * 1024
const LAP_SLOTS_MAX = 16
/** The rate alone is measured again after so many laps. That costs a wide window more. */
const NARROW_LAPS = 12
const WIDE_LAPS = 100
/**
 * An upload is late if no slow upload has moved for so long. It may hang, so it holds up no idle
 * shard. Age alone would make every upload on a thin link late, and idle shards would always pass.
 */
const LATE_MS = 2000

/** The uploads that have ended since the window was last adjusted. Each weighs by its size. */
class Lap {
  sizeBytes = 0
  /** The weighted sums of their durations, and of the mean bytes under way during each. */
  durations = 0
  loads = 0
  wasAwaited = false
}

export interface WindowUsers {
  /** Whether anybody waits for an upload. */
  isWaiting(): boolean
  /** Changes while slow uploads move. */
  slowSteps(): number
  /** There may be room now. */
  onRoom(): void
}

export interface CountedUpload {
  /** The request goes to the bucket now. */
  onSent(): void
  onEnded(): void
}

export class UploadWindow {
  /** Makes the slots smaller, for a link on which a usual object takes too long. */
  slotBytesMax: number = Number.POSITIVE_INFINITY
  /** Limits all uploads together, also if the count was misled. */
  bytesMax: number = Number.POSITIVE_INFINITY
  readonly #objectBytesMax: number
  readonly #users: WindowUsers
  /** So many objects may be under way. 1: the rate alone is being measured. */
  #count = 1
  /** The count to go on with after that; undefined: it is the first measurement. */
  #countAfter: number | undefined
  /** Rises with each new count. An upload tells only about the count with which it began. */
  #epoch = 0
  /** The bytes in a millisecond of one upload alone. */
  #rateAlone = 0
  /** The shortest duration of a small upload. */
  #latencyMs: number | undefined
  #laps = 0
  #lap = new Lap()
  #uploadingBytes = 0
  #lateBytes = 0
  /** The integral of #uploadingBytes over time, until #changedAt. */
  #byteMs = 0
  #changedAt = 0
  /** Two uploads that begin together leave the link idle together, so the second waits so long. */
  #gapMs = 0
  #gap: Timer | undefined

  constructor(objectBytesMax: number, users: WindowUsers) {
    this.#objectBytesMax = objectBytesMax
    this.#users = users
  }

  /** A small `bytesMax` makes it narrow too, or each shard would gather a slot beyond it. */
  get isNarrow(): boolean {
    return Math.min(this.#count, this.bytesMax / this.#objectBytesMax) <= NARROW_COUNT
  }

  /** The room of one object. A narrow window has this much gathered by all shards together. */
  get slotBytes(): number {
    const usualBytes = this.#objectBytesMax * (this.isNarrow ? NARROW_SHARE : 1)
    return Math.min(this.slotBytesMax, Math.max(SLOT_BYTES_MIN, usualBytes))
  }

  /** Whether a full object may begin. @param isIdle its shard has no upload under way */
  hasRoom(isIdle = false): boolean {
    const sizeBytes = this.#uploadingBytes - (isIdle ? this.#lateBytes : 0)
    if (sizeBytes >= this.bytesMax) return false
    const slots = sizeBytes / this.slotBytes
    return slots < 1 / 2 || (slots < this.#count - 1 / 2 && this.#gap === undefined)
  }

  begin(sizeBytes: number): CountedUpload {
    const epoch = this.#epoch
    let sentAt = this.#add(sizeBytes)
    let byteMs = this.#byteMs
    let isLate = false
    let steps = this.#users.slowSteps()
    const lookIfLate = (): void => {
      if (steps !== this.#users.slowSteps()) {
        steps = this.#users.slowSteps()
        timer = clock.setTimeout(lookIfLate, LATE_MS).unref()
        return
      }
      isLate = true
      this.#lateBytes += sizeBytes
      this.#users.onRoom()
    }
    // Most uploads are small, and are not worth a timer.
    const isLarge = sizeBytes >= this.slotBytes / 32
    let timer = isLarge ? clock.setTimeout(lookIfLate, LATE_MS).unref() : undefined
    if (isLarge && this.#gapMs > 0 && !this.#isDrained) {
      this.#gap ??= clock.setTimeout(this.#endGap, this.#gapMs).unref()
    }
    return {
      onSent: () => {
        sentAt = this.#add(0)
        byteMs = this.#byteMs
      },
      onEnded: () => {
        clock.clear(timer)
        if (isLate) this.#lateBytes -= sizeBytes
        this.#lap.wasAwaited ||= !this.hasRoom() && this.#users.isWaiting()
        const durationMs = this.#add(-sizeBytes) - sentAt
        if (epoch === this.#epoch && durationMs > 0) {
          this.#measure(sizeBytes, durationMs, (this.#byteMs - byteMs) / durationMs)
        }
        if (this.#uploadingBytes === 0) this.#endGap()
        else this.#users.onRoom()
      },
    }
  }

  get #isDrained(): boolean {
    return this.#uploadingBytes < this.slotBytes / 2
  }

  readonly #endGap = (): void => {
    clock.clear(this.#gap)
    this.#gap = undefined
    this.#users.onRoom()
  }

  /** @returns the present time */
  #add(sizeBytes: number): number {
    const now = clock.monotonicMs()
    this.#byteMs += this.#uploadingBytes * (now - this.#changedAt)
    this.#changedAt = now
    this.#uploadingBytes += sizeBytes
    return now
  }

  #measure(sizeBytes: number, durationMs: number, loadBytes: number): void {
    const lap = this.#lap
    const isAlone = this.#count === 1
    if (sizeBytes < this.slotBytes / 4) {
      this.#latencyMs = Math.min(durationMs, this.#latencyMs ?? durationMs)
    }
    // A bucket that has time to spare tells nothing of its limit.
    if (!lap.wasAwaited && (isAlone || durationMs < HARMLESS_MS)) return
    lap.sizeBytes += sizeBytes
    lap.durations += sizeBytes * durationMs
    lap.loads += sizeBytes * loadBytes
    const slots = Math.min(this.#count, LAP_SLOTS_MAX) - 1 / 2
    if (lap.sizeBytes < slots * this.slotBytes) return
    this.#lap = new Lap()
    const rate = lap.loads / lap.durations
    const meanMs = lap.durations / lap.sizeBytes
    if (isAlone) this.#onAlone(rate, meanMs)
    else this.#adjust(rate, meanMs, lap.wasAwaited)
  }

  #onAlone(rate: number, meanMs: number): void {
    this.#rateAlone = rate
    this.#laps = 0
    const isQuick = meanMs < Math.max(QUICK_MS, 1.25 * (this.#latencyMs ?? 0))
    this.#setCount(this.#countAfter ?? (isQuick ? QUICK_COUNT : COUNT_MIN))
  }

  #adjust(rate: number, meanMs: number, wasAwaited: boolean): void {
    const aloneMs = this.slotBytes / this.#rateAlone
    // So many uploads at the rate alone would move as much.
    const gain = rate / this.#rateAlone
    const harmless = (rate * HARMLESS_MS) / Math.max(SLOT_BYTES_MIN, this.#objectBytesMax)
    const needed = Math.max(COUNT_MIN, Math.round(1.5 * gain), Math.round(harmless))
    let count = this.#count
    if (meanMs > Math.max(2 * aloneMs, 1.5 * HARMLESS_MS)) count = Math.min(count, needed)
    else if (wasAwaited) {
      // The first step is small: one slow upload alone looks like a gain.
      if (gain > 0.75 * count) count = count === COUNT_MIN ? NARROW_COUNT : 4 * count
      count = Math.max(count, needed)
    }
    this.#gapMs = count === COUNT_MIN ? Math.min(aloneMs, meanMs) / 2 : 0
    if (meanMs >= HARMLESS_MS) this.#laps++
    const isDue = this.#laps >= (count > NARROW_COUNT ? WIDE_LAPS : NARROW_LAPS)
    this.#countAfter = count
    // A window that was far too wide has been misled by the rate alone.
    this.#setCount(isDue || 2 * count < this.#count ? 1 : count)
  }

  #setCount(count: number): void {
    if (count !== this.#count) this.#epoch++
    this.#count = count
  }
}
