/**
 * The workload `setups`: one case of `append` and one of `fetch`, with the default shards. Waymark
 * makes them on a single node, and from a stateless node of a cluster. Each round of appends ends
 * with a flush of all shards, so a short --round-ms overstates their cost.
 */
import { join } from 'node:path'
import type { Case } from '../harness/measure.ts'
import type { Run } from '../harness/suite.ts'
import { APPENDS, appendRounds } from './appends.ts'
import type { Rounds } from './context.ts'
import { FETCHES, fillForFetches } from './fetches.ts'
import { type LogStore, openWaymark } from './log-store.ts'
import { openStateless } from './stateless.ts'

export const SETUPS = { single: 'on one node', stateless: 'from a stateless node' } as const
export const SETUP_CALLS = {
  append: 'append 50 batches with producers',
  fetch: 'fetch the newest extents of ten partitions',
} as const
/** Four processes have to compile their code. */
const WARM_UP_MS = 7500

export async function runSetups(run: Run, roundMs: number, postgres?: LogStore): Promise<void> {
  await using single = await openWaymark(join(run.directory, 'single'))
  await using stateless = await openStateless(run)
  const context = { ...run, roundMs, warmUps: run.isSmall ? 1 : Math.ceil(WARM_UP_MS / roundMs) }
  const stores = new Map<LogStore, string>([
    [single, SETUPS.single],
    [stateless, SETUPS.stateless],
  ])
  if (postgres) stores.set(postgres, 'over a socket')
  const measure = async (
    call: string,
    roundsOf: (store: LogStore) => Promise<Rounds>,
  ): Promise<void> => {
    const cases: Case[] = []
    for (const [store, setup] of stores) {
      cases.push({ ...(await roundsOf(store)), workload: 'setups', variant: `${call}, ${setup}` })
    }
    await run.measure(...cases)
  }
  await measure(SETUP_CALLS.append, store =>
    appendRounds(context, store, APPENDS['50 batches with producers']),
  )
  await measure(SETUP_CALLS.fetch, async store => {
    const roundsOf = await fillForFetches(context, store)
    return roundsOf(FETCHES['the newest extents'])
  })
}
