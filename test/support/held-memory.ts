/** Measures the memory that this thread really holds. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
// With other flags than its own, Node rejects its cached code, and each thread starts more slowly.
setFlagsFromString('--no-expose-gc')

/** Buffers and heap after a full garbage collection, which frees buffers a moment later. */
export async function heldMib(): Promise<number> {
  collect()
  await sleep(20)
  collect()
  const { arrayBuffers, heapUsed } = process.memoryUsage()
  return (arrayBuffers + heapUsed) / 2 ** 20
}

/** @param before an earlier heldMib() */
export async function expectGrowthAtMost(mib: number, before: number): Promise<void> {
  let grown = (await heldMib()) - before
  // Spare buffers are freed when they have been idle for four seconds (buffer-pool.ts), and a
  // check thread lets go of them a second after its last task (returned-memory.ts).
  for (let i = 0; i < 10 && grown > mib; i++) {
    await sleep(500)
    grown = (await heldMib()) - before
  }
  assert.ok(grown <= mib, `${grown.toFixed(1)} MiB are held, more than ${mib}`)
}
