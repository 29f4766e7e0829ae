/**
 * A round of appends that ends just after a flush which the store has begun by itself. It then pays
 * for as many flushes as its rows cause. A forced flush would add to them, and a round that ends by
 * the clock could have none.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Answers } from '../harness/answers.ts'
import { type Load, type LoadReport, runLoad } from '../store/cluster/timed-load.ts'
import type { LogStore } from './log-store.ts'

const LOOK_EVERY_MS = 100

/** Calls until all shards have flushed, and repeats that until `load.durationMs` is over. */
export async function runWholeMemtables(
  store: LogStore,
  load: Load,
  answers: Answers,
  call: () => Promise<void>,
): Promise<LoadReport> {
  const endsAt = performance.now() + load.durationMs
  let last = await store.flushedSequences()
  let isOver = false
  const watch = async (): Promise<void> => {
    // A store without memtables has no shards to wait for.
    while (!isOver && last.length > 0) {
      await sleep(LOOK_EVERY_MS)
      const now = await store.flushedSequences()
      if (now.some((sequence, shard) => sequence === last[shard])) continue
      if (performance.now() >= endsAt) return
      last = now
    }
  }
  const end = (): void => {
    isOver = true
  }
  const [report] = await Promise.all([
    runLoad(load, answers, call, () => !isOver).finally(end),
    watch().finally(end),
  ])
  await store.awaitCalm()
  return report
}
