/** Waits for the work that stores do in the background, so that it is counted where it belongs. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Metastore } from '../../src/index.ts'

const POLL_MS = 20
/** A flush can end a moment before the compaction that follows it begins. */
const CALM_POLLS = 3
const IDLE_SHARE_MAX = 0.1
const IDLE_WAIT_MS_MAX = 120_000

/** Flushes the store, and waits until no compaction is running. */
export async function settle(store: Metastore): Promise<void> {
  await store.flush()
  await awaitCalm(store)
}

/** Waits until no flush or compaction is running. */
export async function awaitCalm(store: Metastore): Promise<void> {
  for (let calm = 0; calm < CALM_POLLS; ) {
    await sleep(POLL_MS)
    const { storage } = await store.status()
    calm = storage.flushesUnderWay + storage.compactionsUnderWay > 0 ? 0 : calm + 1
  }
}

/** Waits for an interval in which all threads of this process use almost no CPU time. */
export async function untilIdle(intervalMs: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < IDLE_WAIT_MS_MAX; waitedMs += intervalMs) {
    const before = process.cpuUsage()
    await sleep(intervalMs)
    const { user, system } = process.cpuUsage(before)
    if ((user + system) / 1000 < IDLE_SHARE_MAX * intervalMs) return
  }
  throw new Error(`the process is still busy ${IDLE_WAIT_MS_MAX / 1000} s after the last call`)
}
