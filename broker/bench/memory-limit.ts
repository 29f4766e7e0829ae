/** The greatest resident memory of a broker under hostile loads, against its limit. */
import { Answers } from '../../bench/answers.ts'
import type { Round } from '../../bench/measure.ts'
import { BrokerProcess } from './broker-process.ts'
import { MemoryLoads, residentBytesMax } from './memory-loads.ts'
import type { BenchContext, Variant } from './workloads.ts'

const MIB = 1024 * 1024
/** The loads of one process follow each other, so each finds the caches full. */
const RUNS = [
  ['directory', ['producers', 'stalledConsumers', 'producerIds', 'groups', 'connections']],
  ['stoppable', ['producers', 'stoppedBucket']],
] as const

export function memoryLimits(context: BenchContext): Variant[] {
  return (context.isSmall ? [64] : [1024, 256, 64]).map(mib => ({
    variant: `memoryBytesMax ${mib} MiB`,
    unit: 'loads',
    run: () => measure(context, mib * MIB),
  }))
}

async function measure(context: BenchContext, memoryBytesMax: number): Promise<Round> {
  const { directory, profiles, isSmall } = context
  const startedAt = performance.now()
  const answers = new Answers()
  const peaks: Record<string, number> = {}
  for (const [bucket, names] of RUNS) {
    const settings = { bucket, memoryBytesMax, groupInitialDelayMs: 0 }
    const broker = await BrokerProcess.start(directory, settings, profiles)
    try {
      // A small limit gets more than its size: the runtime's own 200 MB would hide a leak.
      const loads = new MemoryLoads(
        broker,
        memoryBytesMax,
        isSmall ? 4 * MIB : Math.max(memoryBytesMax, 512 * MIB),
      )
      for (const name of names) {
        answers.expect((await loads[name]()).produce.bytesMax, memoryBytesMax / 8)
        peaks[`MB after ${name}`] ??= (await broker.status()).peakResidentBytes / 1e6
      }
    } finally {
      await broker.kill()
      await broker.close()
    }
  }
  const ratio = (Math.max(...Object.values(peaks)) * 1e6) / residentBytesMax(memoryBytesMax)
  return {
    ...{ operations: answers.checked, elapsedMs: performance.now() - startedAt, answers },
    maxima: { ...peaks, 'times 1.5 limits + 200 MB (must: at most 1)': ratio },
  }
}
