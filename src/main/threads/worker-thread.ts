/** The thread of a shard worker, as main sees it. */

import { Worker } from 'node:worker_threads'
import { MetastoreError } from '../../codec/errors.ts'
import { clock } from '../../shared/clock.ts'
import type { ShardWorkerData } from '../../shared/threads/worker-data.ts'
import { threadOptions } from './thread-options.ts'

/** Hardly anything that a request leaves on the heap outlives it. */
const YOUNG_GENERATION_MB = 12
/** A thread without shards ends as soon as it has loaded its code. */
const DISCARD_GRACE_MS = 5_000

export interface WorkerThread {
  /** Whether it keeps the process running. */
  keepAwake(isAwake: boolean): void
  /** It was told to stop. Resolves when it has ended; kills it after `graceMs`. */
  ended(graceMs: number): Promise<void>
}

/** @param onFailure called when the thread ends before ended() was called */
export type StartWorker = (
  data: ShardWorkerData,
  onFailure: (error: MetastoreError) => void,
) => WorkerThread

export const startWorkerThread: StartWorker = (data, onFailure) =>
  new ShardThread(data.worker).begin(data, onFailure)

/** A thread that loads its code at once, and gets its shards later. */
export class ShardThread implements WorkerThread {
  readonly #name: string
  /** Undefined when the system had no thread left. */
  readonly #thread: Worker | undefined
  /** Resolves with the thread's error, if it had one. */
  readonly #exited: Promise<Error | undefined>
  #hasBegun = false
  #isStopping = false

  constructor(worker: number) {
    this.#name = `shard worker ${worker}`
    try {
      const thread = new Worker(new URL('../../workers/shard-thread.cjs', import.meta.url), {
        ...threadOptions(),
        name: `waymark-shard-${worker}`,
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      })
      let failure: Error | undefined
      thread.on('error', error => {
        failure ??= error
      })
      this.#exited = new Promise(resolve => thread.once('exit', () => resolve(failure)))
      thread.unref()
      this.#thread = thread
    } catch (error) {
      // begin() tells it. The workers that did start are then ended as after any failure.
      this.#exited = Promise.resolve(error as Error)
    }
  }

  /** As StartWorker. It also tells a failure from before this call. */
  begin(data: ShardWorkerData, onFailure: (error: MetastoreError) => void): this {
    this.#hasBegun = true
    this.#thread?.postMessage(data, [data.port])
    void this.#exited.then(cause => {
      if (cause !== undefined) {
        const message = `${this.#name} failed: ${cause.message}`
        onFailure(new MetastoreError('UNAVAILABLE', message, { cause }))
      } else if (!this.#isStopping) {
        onFailure(new MetastoreError('UNAVAILABLE', `${this.#name} has ended`))
      }
    })
    return this
  }

  /** Ends the thread, unless begin() was called. */
  async discard(): Promise<void> {
    if (this.#hasBegun) return
    this.#thread?.postMessage(null)
    await this.ended(DISCARD_GRACE_MS)
  }

  keepAwake(isAwake: boolean): void {
    if (isAwake) this.#thread?.ref()
    else this.#thread?.unref()
  }

  async ended(graceMs: number): Promise<void> {
    this.#isStopping = true
    const timer = clock.setTimeout(() => void this.#thread?.terminate(), graceMs)
    await this.#exited
    clock.clear(timer)
  }
}

/** Keeps the process running until `work` has ended: a store's threads and timers do not. */
export async function keepingAwake<T>(work: Promise<T>): Promise<T> {
  const timer = clock.setInterval(() => {}, 2 ** 31 - 1)
  try {
    return await work
  } finally {
    clock.clear(timer)
  }
}
