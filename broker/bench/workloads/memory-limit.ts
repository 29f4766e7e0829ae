/** The greatest resident memory of a broker under hostile loads, against its limit. */

import type { Answers } from '../../../bench/harness/answers.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { atMost } from '../../../bench/harness/targets.ts'
import { BrokerProcess } from '../brokers/broker-process.ts'
import { MemoryLoads, residentBytesMax } from '../clients/memory-loads.ts'
import type { BenchContext, Variant } from '../context.ts'

const MIB = 1024 * 1024
const OF_BOUND = 'times the documented bound'
/** The loads of one process follow each other, so each finds the caches full. */
const RUNS = [
  ['directory', ['producers', 'stalledConsumers', 'producerIds', 'groups', 'connections']],
  ['stoppable', ['producers', 'stoppedBucket']],
] as const

export function memoryLimits(context: BenchContext): Variant[] {
  return (context.isSmall ? [64] : [1024, 256, 64]).map(mib => ({
    variant: `memoryBytesMax ${mib} MiB`,
    targets: [atMost(OF_BOUND, 1)],
    run: answers => measure(context, mib * MIB, answers),
  }))
}

async function measure(
  context: BenchContext,
  memoryBytesMax: number,
  answers: Answers,
): Promise<Round> {
  const peaks: Record<string, number> = {}
  for (const [bucket, names] of RUNS) {
    const settings = { bucket, memoryBytesMax, groupInitialDelayMs: 0 }
    await using broker = await BrokerProcess.start(context, settings)
    try {
      // A small limit gets more than its size: the runtime's own 250 MB would hide a leak.
      const loads = new MemoryLoads(
        broker,
        memoryBytesMax,
        context.isSmall ? 4 * MIB : Math.max(memoryBytesMax, 512 * MIB),
      )
      for (const name of names) {
        answers.expect((await loads[name]()).produce.bytesMax, memoryBytesMax / 8)
        peaks[`MB after ${name}`] ??= (await broker.status()).peakResidentBytes / 1e6
      }
    } finally {
      await broker.kill()
    }
  }
  const ratio = (Math.max(...Object.values(peaks)) * 1e6) / residentBytesMax(memoryBytesMax)
  return { operations: 1, elapsedMs: 1, maxima: { ...peaks, [OF_BOUND]: ratio } }
}
