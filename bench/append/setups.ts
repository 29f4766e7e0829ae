/**
 * The workload `setups`: one case of `append` and one of `fetch`. Waymark makes them on a single
 * node, and from a stateless node of a cluster; PostgreSQL alone, and with two standbys and TLS.
 */
import { join } from 'node:path'
import { SHARDS_DEFAULT } from '../../src/main/options/options.ts'
import type { Case } from '../harness/measure.ts'
import type { Run } from '../harness/suite.ts'
import { APPENDS, appendRounds } from './appends.ts'
import type { Rounds } from './context.ts'
import { FETCHES, fillForFetches } from './fetches.ts'
import { type LogStore, openWaymark } from './log-store.ts'
import { openStateless } from './stateless.ts'

export const SETUPS = {
  single: 'on one node',
  stateless: 'from a stateless node',
  threeShards: 'from a stateless node, three shards',
} as const
export const PEER_SETUPS = { single: 'over a socket', replicated: 'with two standbys' } as const
export const SETUP_CALLS = {
  append: 'append 50 batches with producers',
  fetch: 'fetch the newest extents of ten partitions',
} as const
/** Four processes have to compile their code. */
const WARM_UP_MS = 6000
const SMALL_MEMTABLES = { memtableBytesMax: 256 * 1024 }

/** @param peers undefined if PostgreSQL is left out */
export async function runSetups(
  run: Run,
  roundMs: number,
  peers?: Record<keyof typeof PEER_SETUPS, LogStore>,
): Promise<void> {
  const sizes = { shards: SHARDS_DEFAULT, ...(run.isSmall && SMALL_MEMTABLES) }
  await using single = await openWaymark(join(run.directory, 'single'), sizes)
  await using stateless = await openStateless(run, sizes)
  await using threeShards = await openStateless(run, { ...sizes, shards: 3 })
  const context = { ...run, roundMs, warmUpMs: run.isSmall ? 0 : WARM_UP_MS, fillsMemtables: true }
  const stores = new Map<LogStore, string>([
    [single, SETUPS.single],
    [stateless, SETUPS.stateless],
    [threeShards, SETUPS.threeShards],
  ])
  if (peers) {
    stores.set(peers.single, PEER_SETUPS.single).set(peers.replicated, PEER_SETUPS.replicated)
  }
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
