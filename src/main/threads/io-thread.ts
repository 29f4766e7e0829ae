/** One thread of the I/O pool, from its start by piscina to its exit. */

import type { Worker } from 'node:worker_threads'
import { clock, sleep, type Timer } from '../../shared/clock.ts'
import { IO_LANES_AT, type IoThreadWords } from '../../shared/threads/worker-data.ts'
import { LANES, type Lane } from './io-queue.ts'

/** How long a thread may take to stop: it may hang in a file system. */
const STOP_GRACE_MS = 2_000

export function newThreadWords(): IoThreadWords {
  return new Int32Array(new SharedArrayBuffer(4 * (IO_LANES_AT + LANES.length)))
}

export class IoThread {
  readonly worker: Worker
  readonly exited: Promise<void>
  readonly #words: IoThreadWords
  /** It has loaded its modules. */
  isReady = false
  /** It is still loading the bucket's client. */
  isWarming = false
  /** It has failed, or end() was called. */
  isOver = false
  /** Tasks whose answers the pool has not handled yet. */
  tasks = 0
  idleTimer: Timer | undefined

  /** @param onFailure it has ended, or could not start, without a call of end() */
  constructor(worker: Worker, words: IoThreadWords, onFailure: (error: Error) => void) {
    this.worker = worker
    this.#words = words
    const fail = (error: Error): void => {
      if (this.isOver) return
      this.isOver = true
      onFailure(error)
    }
    worker.on('error', fail)
    this.exited = new Promise(resolve => {
      worker.once('exit', code => {
        fail(new Error(`it has exited with code ${code}`))
        resolve()
      })
    })
  }

  /** The places that its tasks of a lane take. */
  placesIn({ number }: Lane): number {
    return Atomics.load(this.#words, IO_LANES_AT + number)
  }

  addPlaces({ number }: Lane, count: number): void {
    Atomics.add(this.#words, IO_LANES_AT + number, count)
  }

  /** Its tasks that make tables. */
  get tables(): number {
    return LANES.reduce((sum, lane) => sum + (lane.makesTables ? this.placesIn(lane) : 0), 0)
  }

  /** Its tasks fail. It first stops where no file is being opened (workers/io-thread.cts). */
  async end(): Promise<void> {
    if (!this.isOver) {
      this.isOver = true
      Atomics.store(this.#words, 0, 1)
      Atomics.notify(this.#words, 0)
      const endsAt = clock.monotonicMs() + STOP_GRACE_MS
      // A thread that has exited has the id -1.
      const isRunning = (): boolean => this.#words[1] === 0 && this.worker.threadId !== -1
      while (isRunning() && clock.monotonicMs() < endsAt) await sleep(1)
      void this.worker.terminate()
    }
    await this.exited
  }
}
