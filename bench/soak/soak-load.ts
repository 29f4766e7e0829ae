/** The load of a soak: spreads its callers over threads, adds up their counts, and ends them. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Metastore } from '../../src/index.ts'
import { EXTENT_OFFSETS, type Part, SoakCallers } from './soak-callers.ts'
import { COUNT, type CountName, type LoadOptions, newState, type SoakState } from './soak-state.ts'

/** Each thread's counts have cache lines of their own. */
const COUNTS_BYTES = 128

export class SoakLoad {
  readonly state: SoakState
  /** Rejects with what the first caller fails with. */
  readonly failed: Promise<never>
  readonly #store: Metastore
  readonly #parts: Part[] = []
  readonly #callers: Promise<unknown>

  /** Begins at once. */
  constructor(store: Metastore, options: LoadOptions) {
    this.#store = store
    this.state = newState(options)
    this.#callers = Promise.all([
      ...this.#start('write', options.writerThreads),
      ...this.#start('read', options.readerThreads),
    ])
    this.failed = this.#callers.then(() => new Promise<never>(() => {}))
  }

  /** Since the start, on all threads. */
  count(name: CountName): number {
    return this.#parts.reduce((sum, { counts }) => sum + counts[COUNT[name]], 0)
  }

  /** When the calls under way are answered. @throws what one has failed with */
  async end(): Promise<void> {
    const { hasEnded, logs, committed, dropped } = this.state
    Atomics.store(hasEnded, 0, 1)
    await this.#callers
    for (const { topicPartition, at } of logs.flat()) {
      if (committed[at] === 0) continue
      const { startOffset, nextOffset } = await this.#store.getOffsets(topicPartition)
      assert.equal(nextOffset, committed[at] * EXTENT_OFFSETS)
      assert.equal(startOffset, dropped[at] * EXTENT_OFFSETS)
    }
  }

  #start(role: Part['role'], attached: number): Promise<unknown>[] {
    const threads = attached || 1
    return Array.from({ length: threads }, (_, thread) => {
      const counts = new Float64Array(new SharedArrayBuffer(COUNTS_BYTES))
      const part = { role, thread, threads, counts }
      this.#parts.push(part)
      if (attached === 0) return new SoakCallers(this.#store, this.state, part).run()
      const workerData = { shared: this.#store.share(), state: this.state, part }
      return once(
        new Worker(new URL('./soak-thread.js', import.meta.url), { workerData }),
        'exit',
      ).then(([code]) => assert.equal(code, 0, 'a thread has ended before its callers'))
    })
  }
}
