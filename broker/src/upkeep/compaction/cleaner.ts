/** The cleaner's thread as the main thread sees it: it starts with a map, and ends when idle. */
import { type PoolThread, ThreadPool } from 'waymark/internal'
import type { MapSize } from './key-map.ts'
import { type Answer, memoryOf, type Order, type Task } from './tasks.ts'

/** A map of keys in the thread. It ends with that thread, so no task meets an emptied map. */
export interface OpenMap {
  /** Transfers the task's memory to the thread. @throws Error when the task or its thread fails */
  run<T extends Task>(task: T): Promise<Answer<T>>
  close(): void
}

export class Cleaner {
  readonly #threads: ThreadPool<Order, unknown>
  #lastMapId = 0
  #openMaps = 0

  constructor(idleMs: number) {
    this.#threads = new ThreadPool({
      entry: new URL('./cleaner-thread.cjs', import.meta.url),
      name: 'obey',
      // The views and digests that the thread makes for a record do not outlive it.
      youngGenerationMb: 4,
      idleMs,
      kept: () => (this.#openMaps > 0 ? 1 : 0),
    })
  }

  /** Starts the thread, unless it runs. */
  start(): PoolThread {
    const [thread = this.#threads.start()] = this.#threads.serving
    return thread
  }

  open(size: MapSize): OpenMap {
    const thread = this.start()
    const mapId = ++this.#lastMapId
    this.#openMaps++
    const opened = this.#threads.run(thread, { kind: 'open', mapId, ...size })
    // Each task reports a failure to open.
    opened.catch(() => {})
    return {
      run: async <T extends Task>(task: T) => {
        try {
          const running = this.#threads.run(thread, { ...task, mapId }, memoryOf(task))
          return (await Promise.all([opened, running]))[1] as Answer<T>
        } catch (cause) {
          const { message } = cause as Error
          throw new Error(`the thread of compaction has failed: ${message}`, { cause })
        }
      },
      close: () => {
        this.#openMaps--
        // It fails only with the thread, which takes the map along.
        this.#threads.run(thread, { kind: 'forget', mapId }).catch(() => {})
      },
    }
  }

  /** Ends the thread, after the tasks under way. */
  close(): Promise<void> {
    return this.#threads.close()
  }
}
