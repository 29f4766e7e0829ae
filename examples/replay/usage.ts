/** Measures the resources that a replay's commits use, and names their bottleneck. */

export interface Usage {
  elapsedMs: number
  /** The CPU time of all threads of the process, including those on which V8 compiles. */
  cpuMs: number
  /** The share of the time in which the main thread was not idle. */
  mainThreadShare: number
}

/** A resource that is in use for this share of the time counts as the limit. */
const BUSY_SHARE = 0.75
/** A shorter run spends much of its time in code that V8 has not optimized yet. */
const WARM_UP_MS = 5000

export async function usageOf(run: () => Promise<void>): Promise<Usage> {
  const [cpu, loop] = [process.cpuUsage(), performance.eventLoopUtilization()]
  const startedAt = performance.now()
  await run()
  const { user, system } = process.cpuUsage(cpu)
  return {
    elapsedMs: performance.now() - startedAt,
    cpuMs: (user + system) / 1000,
    mainThreadShare: performance.eventLoopUtilization(loop).utilization,
  }
}

export function limitOf(usage: Usage, cores: number): string {
  const resource = busiestResource(usage, cores)
  if (usage.elapsedMs >= WARM_UP_MS) return resource
  return `V8's warm-up, and ${resource}`
}

function busiestResource({ elapsedMs, cpuMs, mainThreadShare }: Usage, cores: number): string {
  const coresUsed = cpuMs / elapsedMs
  const used = `${coresUsed.toFixed(1)} of ${cores} cores`
  if (coresUsed >= BUSY_SHARE * cores) return `the CPU: ${used} were busy`
  const main = `${Math.round(100 * mainThreadShare)} %`
  if (mainThreadShare >= BUSY_SHARE) return `the main thread: it was ${main} busy, on ${used}`
  return `waiting for the disk, a worker or a free core: the process used ${used}`
}
