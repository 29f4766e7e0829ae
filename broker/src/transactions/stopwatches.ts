/**
 * Times the unfinished transactions of a coordinator. A transaction may have begun on another
 * broker, whose clock differs, so its stored times only name it and tell its timeout.
 *
 * Invariants
 *  1. A transaction is timed from the sweep that first sees it, on this broker's monotonic clock.
 *     So its age is never too great.
 *  2. Its row `due/` gets that age now and then, and the next coordinator goes on from there. So
 *     changes of leaders delay its end, and cannot prevent it.
 */
import { clock } from 'waymark/internal'
import type { DueRow } from './rows.ts'

/** The age is stored after this time, and then whenever this broker's share of it has doubled. */
const STORED_AFTER_MS = 1000

interface Stopwatch {
  readonly startedAt: number
  /** The age that earlier coordinators have stored. */
  readonly inheritedMs: number
  /** The time of the first sweep. */
  readonly seenAt: number
}

export interface Reading {
  readonly ageMs: number
  readonly mustBeStored: boolean
}

export class Stopwatches {
  readonly #movedMs: () => number
  /** By transactional id: those of the last whole sweep, and those of the one under way. */
  #last = new Map<string, Stopwatch>()
  #present = new Map<string, Stopwatch>()
  /** How far a test had moved the time when these sweeps began. */
  #lastMovedMs: number
  #presentMovedMs: number

  constructor(movedMs: () => number) {
    this.#movedMs = movedMs
    this.#lastMovedMs = this.#presentMovedMs = movedMs()
  }

  beginSweep(): void {
    this.#presentMovedMs = this.#movedMs()
    this.#present = new Map()
  }

  read(id: string, { startedAt, ageMs: storedMs = 0 }: DueRow): Reading {
    const now = clock.monotonicMs()
    let watch = this.#last.get(id)
    if (watch?.startedAt !== startedAt) {
      // Each move of the time ends with a sweep, so this transaction is older than a move since.
      watch = { startedAt, inheritedMs: storedMs, seenAt: now + this.#lastMovedMs }
      // A sweep may fail before its end.
      this.#last.set(id, watch)
    }
    this.#present.set(id, watch)
    const ownMs = Math.round(now + this.#presentMovedMs - watch.seenAt)
    const ownStoredMs = storedMs - watch.inheritedMs
    const mustBeStored = ownMs >= Math.max(STORED_AFTER_MS, 2 * ownStoredMs)
    return { ageMs: watch.inheritedMs + ownMs, mustBeStored }
  }

  /** The sweep has read all unfinished transactions. The others are forgotten. */
  endSweep(): void {
    this.#last = this.#present
    this.#lastMovedMs = this.#presentMovedMs
  }

  /** The id's transaction has ended. Its next one may begin in the same millisecond. */
  forget(id: string): void {
    this.#last.delete(id)
    this.#present.delete(id)
  }
}
