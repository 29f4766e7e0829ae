/**
 * Moves the wall clock of shard workers, which decides when removed topics and request ids expire.
 * They are the real workers, in their own threads (shifted-worker.cts).
 */
import { syncBuiltinESMExports } from 'node:module'
import { fileURLToPath } from 'node:url'
import threads, { type WorkerOptions } from 'node:worker_threads'

export const HOUR_MS = 3_600_000

export interface WorkerClock {
  /** The time that the workers see. */
  now(): number
  advance(hours: number): void
}

/** Applies to all shard workers that this process starts from now on. */
export function shiftWorkerClocks(): WorkerClock {
  const hoursAhead = new Int32Array(new SharedArrayBuffer(4))
  threads.Worker = class extends threads.Worker {
    constructor(script: string | URL, options: WorkerOptions = {}) {
      if (String(script).endsWith('/shard-thread.cjs')) {
        const workerData = { script: fileURLToPath(script), hoursAhead, hourMs: HOUR_MS }
        super(new URL('shifted-worker.cjs', import.meta.url), { ...options, workerData })
      } else super(script, options)
    }
  }
  syncBuiltinESMExports()
  return {
    now: () => Date.now() + Atomics.load(hoursAhead, 0) * HOUR_MS,
    advance: hours => void Atomics.add(hoursAhead, 0, hours),
  }
}
