/** What the suite tells its measured processes, and what they answer for a round. */
import type { Bucket } from '../buckets/subject.ts'

export const PHASES = ['produce', 'follow', 'merge'] as const
export type Phase = (typeof PHASES)[number]

export interface Settings {
  /** Absent: this build. */
  readonly checkout?: string | undefined
  readonly directory: string
  readonly bucket: Bucket
  /** A second, in the whole cluster. */
  readonly megabytes: number
  readonly uploads: number
  /** The uploads come in real time, because timers free spares and ask for collections. */
  readonly isPaced: boolean
}

/** The CPU time of the whole process, and the size of each request. */
export interface Cost {
  cpuMs: number
  readonly gets: number[]
  readonly puts: number[]
}

export type Costs = Record<Phase, Cost> & { megabytes: number }

export function newCosts(): Costs {
  const [produce, follow, merge] = PHASES.map(() => ({ cpuMs: 0, gets: [], puts: [] }))
  return { produce, follow, merge, megabytes: 0 }
}

export async function spend(cost: Cost, work: () => Promise<unknown>): Promise<void> {
  const before = process.cpuUsage()
  await work()
  const { user, system } = process.cpuUsage(before)
  cost.cpuMs += (user + system) / 1000
}

/** Answers each message of the suite with a round. */
export function serveRounds(play: (message: Costs) => Promise<Costs>): void {
  process.on('message', async (message: Costs) => process.send?.(await play(message)))
  process.on('disconnect', () => process.exit())
  process.send?.('ready')
}
