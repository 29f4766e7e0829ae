/** What a metastore costs that nobody calls: CPU time of one node, and of each of three. */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Answers } from '../../harness/answers.ts'
import type { Round } from '../../harness/measure.ts'
import { msOf, sum } from '../../harness/statistics.ts'
import { BenchCluster } from '../cluster/bench-cluster.ts'
import { type BenchContext, sized } from '../context.ts'

/** What the start has left behind ends within this time. */
const SETTLE_MS = 5000

export async function runIdle(context: BenchContext): Promise<void> {
  const shards = sized(context, 512, 8)
  for (const nodes of [1, 3]) {
    await using cluster = await BenchCluster.start(
      context,
      join(context.directory, `${nodes}`),
      { shards },
      nodes,
    )
    await sleep(sized(context, SETTLE_MS, 1))
    await context.measure({
      workload: 'idle',
      variant: `${nodes === 1 ? 'one node' : 'each of three nodes'}, ${shards} shards`,
      unit: 'ms of CPU',
      run: answers => idle(cluster, answers, sized(context, 5000, 100)),
    })
  }
}

/** Its rate is CPU time over time: 10 ms a second are 1 % of a core. */
async function idle(cluster: BenchCluster, answers: Answers, durationMs: number): Promise<Round> {
  const before = await cluster.askAll('cpuUs', undefined)
  const elapsedMs = await msOf(() => sleep(durationMs))
  const after = await cluster.askAll('cpuUs', undefined)
  const cpuMs = (sum(after) - sum(before)) / 1000 / after.length

  answers.expect(after.length, before.length)
  return { operations: cpuMs, elapsedMs }
}
