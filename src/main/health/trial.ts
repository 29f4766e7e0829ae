/** Tries a part: for this node's own checkup, or as a witness for that of another member. */
import { clock, sleep } from '../../shared/clock.ts'
import { waitUntil } from '../base/waits.ts'
import type { FailedWork } from '../threads/watched-io.ts'
import type { Part } from './part.ts'

/** Limits the attempts under way of a part that hangs. A witness leaves room for its own. */
const OWN_UNDER_WAY_MAX = 18
const WITNESS_UNDER_WAY_MAX = 9
/** A wait has so many steps. An attempt needs fewer turns of the event loop than that. */
const STEPS = 8

/** Makes the attempts of one part. */
export class Attempts {
  readonly part: Part
  #underWay = 0
  #newest: Promise<boolean> = Promise.resolve(true)

  constructor(part: Part) {
    this.part = part
  }

  /** Whether so many attempts hang that a new trial would tell only of the past. */
  get isClogged(): boolean {
    return !this.part.isInOrder && this.#underWay + this.part.attempts > OWN_UNDER_WAY_MAX
  }

  /** Resolves with whether the attempt has succeeded. */
  make(failed?: FailedWork): Promise<boolean> {
    if (this.#underWay >= OWN_UNDER_WAY_MAX) return this.#newest
    this.#underWay++
    const ended = (isGood: boolean): boolean => {
      this.#underWay--
      return isGood
    }
    this.#newest = this.part.attempt(failed).then(
      () => ended(true),
      () => ended(false),
    )
    return this.#newest
  }

  /**
   * A witness's trial, of which every attempt must succeed.
   * @returns its milliseconds; undefined if it has failed, or has not ended within `timeoutMs`
   */
  async testify(timeoutMs: number, failed: FailedWork): Promise<number | undefined> {
    const { attempts } = this.part
    if (this.#underWay + attempts > WITNESS_UNDER_WAY_MAX) return undefined
    const begunMs = clock.monotonicMs()
    const all = Promise.all(Array.from({ length: attempts }, () => this.make(failed)))
    const isInTime = await waitUntil(begunMs + timeoutMs, all, false)
    const isGood = isInTime && !(await all).includes(false)
    return isGood ? clock.monotonicMs() - begunMs : undefined
  }
}

/** This node's own trial, which passes as soon as one attempt succeeds. */
export class OwnTrial {
  hasPassed = false
  readonly #attempts: Attempts
  readonly #isOver: () => boolean
  #left: number

  /** @param count attempts at most; later ones begin only while the first has not succeeded */
  constructor(attempts: Attempts, count: number, isOver: () => boolean) {
    this.#attempts = attempts
    this.#left = count
    this.#isOver = isOver
  }

  /**
   * Waits until it has passed, or the time is over. A late step counts once: so busy cores and a
   * stalled event loop lengthen the wait, as they lengthen the attempt.
   */
  async wait(forMs: number): Promise<void> {
    for (let step = 0; step < STEPS && !this.hasPassed && !this.#isOver(); step++) {
      if (step % 2 === 0 && this.#left > 0) this.#attempt()
      await sleep(Math.max(1, forMs / STEPS), { ref: false })
    }
  }

  #attempt(): void {
    this.#left--
    void this.#attempts.make().then(isGood => {
      this.hasPassed ||= isGood
    })
  }
}
