/**
 * The thread of a shard worker: a synchronous loop that works (shard-loop.ts), or sleeps until main
 * rings its doorbell. Its event loop does not run before main tells it to stop.
 */

import { randomFillSync } from 'node:crypto'
import { parentPort } from 'node:worker_threads'
import { orderedIds } from '../codec/uuid.ts'
import { clock } from '../shared/clock.ts'
import { Doorbell } from '../shared/threads/doorbell.ts'
import type { ShardWorkerData } from '../shared/threads/worker-data.ts'
import { ShardLoop } from './shard-loop.ts'

/** Checks of an empty ring before the thread sleeps: some 20 µs. Waking up costs twice as much. */
const SPINS = 2000
/** After a longer time without requests the thread does not spin: it expects another long one. */
const SPUN_IDLE_MS_MAX = 0.15
/** The longest sleep while a ring is full or a memtable is missing. */
const PAUSE_MS = 1

function run(data: ShardWorkerData): void {
  const doorbell = Doorbell.ofWorker(data.doorbells, data.worker)
  let busyMs = 0
  const waitForMain = (seen: number): void => {
    const pausedAt = clock.monotonicMs()
    doorbell.wait(seen, PAUSE_MS)
    // The pause lies within a round, and is no work.
    busyMs -= clock.monotonicMs() - pausedAt
  }
  const loop = new ShardLoop({
    data,
    newId: orderedIds(() => clock.wallMs(), randomFillSync),
    waitForMain,
  })
  let lastIdleMs = 0
  let before = clock.monotonicMs()
  while (!loop.isStopping) {
    const seen = doorbell.count()
    const hasWorked = loop.work()
    if (!hasWorked && (lastIdleMs > SPUN_IDLE_MS_MAX || !isSoonBusy(loop))) doorbell.wait(seen)
    const now = clock.monotonicMs()
    if (hasWorked) {
      busyMs += now - before
      doorbell.setBusyMs(busyMs)
    } else lastIdleMs = now - before
    before = now
  }
  loop.close()
}

function isSoonBusy(loop: ShardLoop): boolean {
  for (let spins = 0; spins < SPINS; spins++) if (!loop.isIdle) return true
  return false
}

// The thread may start before its shards are known. null: it is not needed after all.
parentPort?.once('message', (data: ShardWorkerData | null) => {
  if (data !== null) run(data)
})
