/** A part of a node that a leader cannot do without, as checkup.ts examines it. */
import type { Trouble } from '../../api.ts'
import type { FailedWork } from '../threads/watched-io.ts'

export interface Part {
  readonly name: Trouble['part']
  /** For a link: the member at its other end. */
  readonly nodeId?: number
  /** Attempts in one trial: several where a single one may fail by chance. */
  readonly attempts: number
  /** Whether an attempt never ends before those that began earlier. */
  readonly isInOrder: boolean
  /** Whether attempts take the place of real work, so that they must be rare while all are slow. */
  readonly isCostly?: boolean
  /** For the bucket: the work that this node's attempts repeat, and those of its witnesses. */
  readonly failed?: FailedWork
  /** Called in each tick, so it must be cheap. @returns whether work seems to get nowhere */
  look(): boolean
  /**
   * Does a small piece of the part's work. Rejects if that fails.
   * @param failed the failed work of the member for which this node is a witness
   */
  attempt(failed?: FailedWork): Promise<unknown>
  /** A round has shown that the part is well: earlier signs count no more. */
  acquit?(): void
  /** A round has shown that the witnesses do no better. */
  share?(): void
  /** An attempt that takes less time shows that the part is well, whatever other members need. */
  graceMs(): number
  /** The symptom, for people. */
  symptom(): string
}

/** In units of Pace: a probation. It doubles after a relapse, which is within RELAPSE_WITHIN. */
export const PROBATION = 10
export const PROBATION_MAX = 40
export const RELAPSE_WITHIN = 60

/** The times of all checkups. */
export class Pace {
  /** An election timeout; longer if that is so short that busy cores alone may exceed it. */
  readonly unitMs: number
  readonly #tickMs: number

  constructor(electionTimeoutMs: number, tickMs: number) {
    this.unitMs = Math.max(electionTimeoutMs, 500)
    this.#tickMs = tickMs
  }

  /** So many units in ticks. A late tick counts once, so a stalled event loop adds nothing. */
  ticks(units: number): number {
    return Math.ceil((units * this.unitMs) / this.#tickMs)
  }
}

/** Counts the ticks in which work has waited without any progress. */
export class Stall {
  readonly #ticksMax: number
  #ticks = 0
  #progress = 0

  constructor(pace: Pace) {
    this.#ticksMax = pace.ticks(0.5)
  }

  get isLong(): boolean {
    return this.#ticks >= this.#ticksMax
  }

  /** @param progress changes whenever some work is done. @returns whether it has changed */
  tick(isWaiting: boolean, progress: number): boolean {
    const hasMoved = progress !== this.#progress
    this.#progress = progress
    this.#ticks = isWaiting && !hasMoved ? this.#ticks + 1 : 0
    return hasMoved
  }
}
