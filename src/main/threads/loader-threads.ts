/**
 * The loader threads of one calling thread (workers/loader-worker.ts), and their ring.
 * There is one at first, and more while the disk is slow.
 */
import { Worker } from 'node:worker_threads'
import { clock } from '../../shared/clock.ts'
import { type LoaderData, LoadRing } from '../../shared/tables/load-ring.ts'
import { Doorbell } from '../../shared/threads/doorbell.ts'
import { waitUntil } from '../base/waits.ts'
import { threadOptions } from './thread-options.ts'

const THREADS_MAX = 4
/** A load leaves nothing on the heap. */
const YOUNG_GENERATION_MB = 2
/** After this a thread that was told to stop is terminated. */
const STOP_GRACE_MS = 5_000

export class LoaderThreads {
  readonly ring: LoadRing = new LoadRing()
  /** The loaders ring it when loads have their outcomes. */
  readonly doorbell: Doorbell
  readonly #data: Omit<LoaderData, 'isHelper'>
  readonly #threads: Worker[] = []
  readonly #exits: Promise<unknown>[] = []
  readonly #onExit: () => void

  /**
   * @param onExit a thread has exited, after stop() or by a failure
   * @throws if the system has no thread or memory to give
   */
  constructor(onExit: () => void) {
    this.#onExit = onExit
    this.#data = { ring: this.ring.memory, doorbell: Doorbell.memoryFor(0) }
    this.doorbell = Doorbell.ofMain(this.#data.doorbell)
    this.#start()
  }

  /** Starts another thread if the loaders ask for one. */
  growIfSlow(): void {
    if (this.#threads.length === THREADS_MAX || !this.ring.takeDiskSlow()) return
    try {
      this.#start()
    } catch {
      // The threads that run do the work.
    }
  }

  /** Whether they keep the process running. */
  keepAwake(isAwake: boolean): void {
    if (isAwake) this.#threads[0].ref()
    else this.#threads[0].unref()
  }

  /** Resolves when all threads have exited. Loads may be left without an outcome. */
  async stop(): Promise<void> {
    this.ring.stop()
    for (const thread of this.#threads) thread.ref()
    if (await waitUntil(clock.monotonicMs() + STOP_GRACE_MS, Promise.all(this.#exits))) return
    for (const thread of this.#threads) void thread.terminate()
    await Promise.all(this.#exits)
  }

  #start(): void {
    const thread = new Worker(new URL('../../workers/loader-thread.cjs', import.meta.url), {
      ...threadOptions(),
      name: 'waymark-loader',
      workerData: { ...this.#data, isHelper: this.#threads.length > 0 } satisfies LoaderData,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    })
    // The exit follows an error, and the shards' workers then take over the reads.
    thread.on('error', () => {})
    this.#exits.push(new Promise(resolve => thread.once('exit', resolve)))
    thread.once('exit', this.#onExit)
    thread.unref()
    this.#threads.push(thread)
  }
}
