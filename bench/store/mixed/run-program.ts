/** A program of the workload `mixed`. Each message names a call, and is answered by its round. */
import { Answers } from '../../harness/answers.ts'
import { msOf } from '../../harness/statistics.ts'
import type { Group } from '../support/committer.ts'
import { uniformQueries } from '../support/lookup-extents.ts'
import { openStore, SHARDS } from '../support/stores.ts'
import { otherCalls, otherCommits } from './other-calls.ts'
import { type Loop, TIMED_CALLS } from './timed-calls.ts'

export interface ProgramSettings {
  readonly folder: string
  /** Whether it makes all kinds of calls, or only the one that is timed. */
  readonly isMixed: boolean
  readonly isSmall: boolean
}

export interface ProgramRound {
  readonly operations: number
  readonly elapsedMs: number
  readonly checked: number
  readonly hash: number
}

/** The operations of a small round, and of each call between two rounds. */
const FEW = 64
const WARM_UPS = 2

const { folder, isMixed, isSmall }: ProgramSettings = JSON.parse(process.argv[2])
process.on('disconnect', () => process.exit())
const store = await openStore(folder, { durability: 'os', workers: 1, tailIntervalMs: null })
const groups = await new Promise<Group[]>(resolve => process.once('message', resolve))
const countOf = (name: string): number => (isSmall ? FEW : TIMED_CALLS[name].count)
const scene = {
  store,
  queries: uniformQueries(groups, Math.max(...Object.keys(TIMED_CALLS).map(countOf))),
  partitionsPerShard: groups.flatMap(({ partitions }) => partitions).length / SHARDS,
}
const loops = new Map<string, Loop>()

async function roundOf(name: string, operations: number): Promise<ProgramRound> {
  const loop = loops.get(name) ?? TIMED_CALLS[name].loopOf(scene)
  loops.set(name, loop)
  const answers = new Answers()
  const elapsedMs = await msOf(async () => await loop.run(operations, answers))
  return { operations, elapsedMs, checked: answers.checked, hash: answers.hash }
}

/**
 * The order is the worst that is known: V8 compiles the store for the frequent calls, then rare
 * calls change the shapes of objects, and only then the timed loop is compiled.
 */
async function warmUp(name: string): Promise<void> {
  if (isMixed) {
    await otherCommits(store)
    for (const one of othersThan(name)) await roundOf(one, countOf(one))
    await otherCalls(store, scene.queries.slice(0, FEW))
  }
  for (let i = 0; i < WARM_UPS; i++) await roundOf(name, countOf(name))
}

function othersThan(name: string): string[] {
  return Object.keys(TIMED_CALLS).filter(one => one !== name)
}

process.on('message', async (name: string) => {
  if (loops.size === 0) await warmUp(name)
  if (isMixed) {
    for (const one of othersThan(name)) await roundOf(one, FEW)
    await otherCalls(store, scene.queries.slice(0, FEW))
  }
  // An untimed round pays for the other calls' garbage, and warms the caches again.
  await roundOf(name, isSmall ? FEW : countOf(name) / 2)
  process.send?.(await roundOf(name, countOf(name)))
})
process.send?.('ready')
