/**
 * Keeps the log going while the host has all of libuv's threads busy. Calls on files then go to a
 * thread of the log's own (spare-thread.ts). A slow disk alone changes nothing: the pool counts as
 * jammed only if a job that needs no disk waits as well.
 *
 * Invariants
 *  1. A call that waits in the pool cannot be taken back. So only a call that may happen twice, at
 *     any later time, is made again on the thread. Any other call first looks whether the pool is
 *     jammed.
 *  2. No error is lost. If the first of two calls fails later, the next call fails.
 */
import { randomFill } from 'node:crypto'
import { clock, sleep, type Timer } from '../../shared/clock.ts'
import { SpareThread } from './spare-thread.ts'

/** Between two looks at the calls that wait. Each look wakes the main thread of a light load. */
const LOOK_MS = 200
/** A call that has waited so long may be in a jam. */
const LONG_MS = 50
/** The pool is jammed when a job has waited for so many steps. A late step counts once. */
const JAM_STEPS = 10
const STEP_MS = 10
/** Between two looks whether the jam is over. */
const JAM_LOOK_MS = 1000

/** @param isRepeated the call in the pool is still under way, and uses its memory */
export type RepeatableDone = (error: Error | null, isRepeated?: boolean) => void
type OnThread = (thread: SpareThread) => Promise<unknown>

interface PoolCall {
  readonly onThread: OnThread
  readonly done: RepeatableDone
  readonly calledMs: number
}

export class PoolBypass {
  readonly #onJam: () => void
  /** Repeatable calls that wait for the pool alone. */
  #waiting: PoolCall[] = []
  /** Calls in the pool that were made again, each with what tells of its end. */
  readonly #repeated = new Map<PoolCall, { ended: Promise<void>; tell: () => void }>()
  #lateError: Error | undefined
  #thread: Promise<SpareThread | undefined> | undefined
  /** Set while the pool is jammed. */
  #bypass: SpareThread | undefined
  #looking: Promise<void> | undefined
  #timer: Timer | undefined
  #calledMs = 0
  #isClosed: boolean

  /** @param isEnabled false: all calls go to the pool */
  constructor(onJam: () => void, isEnabled: boolean) {
    this.#onJam = onJam
    this.#isClosed = !isEnabled
  }

  /** Makes a call that does no harm if it happens again at any later time. */
  repeatable(
    inPool: (done: RepeatableDone) => void,
    onThread: OnThread,
    done: RepeatableDone,
  ): void {
    if (this.#bypass !== undefined) {
      this.#callThread(this.#bypass, onThread, done, false)
      return
    }
    this.#calledMs = clock.monotonicMs()
    const call: PoolCall = { onThread, done, calledMs: this.#calledMs }
    this.#waiting.push(call)
    this.#timer ??= clock.setInterval(() => this.#look(), LOOK_MS).unref()
    inPool(error => {
      if (this.#endWaiting(call)) done(error ?? this.#lateError ?? null)
      else {
        this.#lateError ??= error ?? undefined
        this.#repeated.get(call)?.tell()
        this.#repeated.delete(call)
      }
    })
  }

  /** @returns false if the call was made again on the thread */
  #endWaiting(call: PoolCall): boolean {
    const waiting = this.#waiting
    const at = waiting.indexOf(call)
    if (at < 0) return false
    waiting[at] = waiting[waiting.length - 1]
    waiting.pop()
    return true
  }

  /** Makes a call that must happen only once. */
  async once<T>(
    inPool: () => Promise<T>,
    onThread: (thread: SpareThread) => Promise<T>,
  ): Promise<T> {
    if (this.#bypass === undefined) await this.#lookForJam()
    return await (this.#bypass === undefined ? inPool() : onThread(this.#bypass))
  }

  /** Starts the thread, which lives until close(). Undefined if there is none: use the pool. */
  async thread(): Promise<SpareThread | undefined> {
    if (this.#isClosed) return undefined
    this.#thread ??= SpareThread.start().catch(() => {
      // The next call tries again.
      this.#thread = undefined
      return undefined
    })
    return await this.#thread
  }

  /** Resolves when the pool has ended the calls that were made again. Files may be closed then. */
  async settled(): Promise<void> {
    await Promise.all(Array.from(this.#repeated.values(), ({ ended }) => ended))
  }

  /** Call it when no call is under way. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#bypass = undefined
    clock.clear(this.#timer)
    await (await this.#thread)?.close()
  }

  #callThread(
    thread: SpareThread,
    call: OnThread,
    done: RepeatableDone,
    isRepeated: boolean,
  ): void {
    call(thread).then(
      () => done(this.#lateError ?? null, isRepeated),
      (error: Error) => done(error, isRepeated),
    )
  }

  #look(): void {
    const now = clock.monotonicMs()
    if (this.#waiting.some(({ calledMs }) => now - calledMs >= LONG_MS)) void this.#lookForJam()
    else if (this.#waiting.length === 0 && now - this.#calledMs >= LOOK_MS) {
      clock.clear(this.#timer)
      this.#timer = undefined
    }
  }

  /** Resolves when the pool has done a job, or the thread has taken over. */
  #lookForJam(): Promise<void> {
    this.#looking ??= this.#bypassIfJammed().finally(() => {
      this.#looking = undefined
    })
    return this.#looking
  }

  async #bypassIfJammed(): Promise<void> {
    if (this.#isClosed || !(await isPoolJammed()) || this.#isClosed) return
    const thread = await this.thread()
    if (thread === undefined || this.#isClosed) return
    this.#bypass = thread
    this.#onJam()
    for (const call of this.#waiting) {
      let tell = (): void => {}
      const ended = new Promise<void>(resolve => {
        tell = resolve
      })
      this.#repeated.set(call, { ended, tell })
      this.#callThread(thread, call.onThread, call.done, true)
    }
    this.#waiting = []
    void this.#awaitEndOfJam()
  }

  async #awaitEndOfJam(): Promise<void> {
    do {
      // Only one job waits, however long the jam lasts.
      await poolJob()
      await sleep(JAM_LOOK_MS, { ref: false })
    } while (!this.#isClosed && (await isPoolJammed()))
    this.#bypass = undefined
  }
}

/** Resolves when a thread of the pool has done next to nothing. */
function poolJob(): Promise<void> {
  return new Promise(resolve => randomFill(new Uint8Array(1), () => resolve()))
}

function isPoolJammed(): Promise<boolean> {
  return new Promise(resolve => {
    let steps = 0
    const end = (isJammed: boolean): void => {
      clock.clear(timer)
      resolve(isJammed)
    }
    const timer = clock.setInterval(() => ++steps >= JAM_STEPS && end(true), STEP_MS)
    void poolJob().then(() => end(false))
  })
}
