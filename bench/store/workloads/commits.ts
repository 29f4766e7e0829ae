/** Durable writes: commits of ten extents, and puts of one row, with 1, 64 and 1024 in flight. */

import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { Answers } from '../../harness/answers.ts'
import { counted, DIRTY_KIB, ownCountsWithCpu } from '../../harness/counts.ts'
import { longestStopMs, withStop } from '../../harness/event-loop.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import { type Case, LIMIT, type Round } from '../../harness/measure.ts'
import { atMost, type Target } from '../../harness/targets.ts'
import { type BenchContext, sized } from '../context.ts'
import type { Writable } from '../peers/key-value-store.ts'
import { ON_THREAD, openOnThread } from '../peers/on-thread.ts'
import { Committer } from '../support/committer.ts'
import { BareLog } from '../support/limits.ts'
import { Records } from '../support/records.ts'
import type { Row } from '../support/rows.ts'
import { ROW_BYTES } from '../support/rows.ts'
import { openStore } from '../support/stores.ts'

export const EXTENTS_A_COMMIT = 10
export const PARTITIONS_PER_SHARD = 100
/** About what an extent's row has. */
const EXTENT_KEY_BYTES = 29
const EXTENT_VALUE_BYTES = 45
export const ROWS_A_COMMIT: number = EXTENTS_A_COMMIT + 1
export const COMMIT_BYTES: number = ROWS_A_COMMIT * (EXTENT_KEY_BYTES + EXTENT_VALUE_BYTES)
/** After a round: so many show how long the event loop stops. */
const WATCHED_COMMITS = 500
const COMMON = { workload: 'commit', unit: 'commits' } as const

interface Load {
  inFlight: number
  commits: number
  puts: number
  /** For durable commits. */
  targets?: Target[]
}

/** The peers are slower, and make only one of so many commits: about a second as well. */
const PEERS_SHARE = 5
/** Builds that are compared have more rounds, and make one of so many commits in each. */
const BUILDS_SHARE = 3

/** As many calls as take about two seconds. */
const LOADS: readonly Load[] = [
  {
    inFlight: 1,
    commits: 3000,
    puts: 3000,
    targets: [{ beside: '@nxtedition/rocksdb', must: 0.9, aim: 1.2 }, atMost(DIRTY_KIB, 32, 8)],
  },
  { inFlight: 64, commits: 30_000, puts: 100_000 },
  {
    inFlight: 256,
    commits: 40_000,
    puts: 200_000,
    targets: [{ beside: 'lmdb', must: 5.5, aim: 8 }],
  },
  { inFlight: 1024, commits: 40_000, puts: 200_000 },
]
const DURABILITIES = ['fsync', 'os'] as const
type Durability = (typeof DURABILITIES)[number]

export async function runCommits(context: BenchContext): Promise<void> {
  for (const durability of DURABILITIES) {
    if (context.wants('put')) await puts(context, durability)
  }
  for (const durability of DURABILITIES) {
    if (context.wants('commit')) await commits(context, durability)
  }
}

async function commits(context: BenchContext, durability: Durability): Promise<void> {
  await using store = await openStore(join(context.directory, `commits-${durability}`), {
    durability,
  })
  await using log = await BareLog.open(join(context.directory, `bare-${durability}`))
  const committer = new Committer(store, PARTITIONS_PER_SHARD, EXTENTS_A_COMMIT)
  const isDurable = durability === 'fsync'
  // Without a sync the peers have a workload of their own: load.
  const peers = isDurable ? await openPeers(context) : []
  for (const load of LOADS) {
    const { inFlight } = load
    const share = context.hasPeers ? 1 : BUILDS_SHARE
    const count = sized(context, Math.ceil(load.commits / share), inFlight + 1)
    const watched = Math.max(inFlight, sized(context, WATCHED_COMMITS, 1))
    const ofWaymark: Case = {
      ...COMMON,
      variant: `${inFlight} in flight, ${durability}`,
      targets: isDurable ? load.targets : undefined,
      prepare: async round => {
        // Else V8 would compile during the first of the shorter rounds.
        const warmUp = round === 0 && share > 1 ? count * share : 0
        await callInFlight(warmUp, inFlight, i => committer.commit(i, new Answers()))
      },
      run: async answers => {
        const commit = (i: number): Promise<void> => committer.commit(i, answers)
        const round = await counted(() => callInFlight(count, inFlight, commit), ownCountsWithCpu)
        await committer.checkOffsets(answers)
        if (!context.hasPeers) return round
        return withStop(round, await longestStopMs(watched, inFlight, commit))
      },
    }
    const ofPeers = peers.map((peer): Case => {
      const calls = sized(context, load.commits / PEERS_SHARE, inFlight + 1)
      return {
        ...{ ...COMMON, store: peer.name, variant: `${inFlight} in flight, durable ${peer.way}` },
        run: answers =>
          withCommits(peer, calls + watched, answers, async commit => {
            const timed = (): Promise<Round> => callInFlight(calls, inFlight, commit)
            const round = await counted(timed, ownCountsWithCpu)
            return withStop(round, await longestStopMs(watched, inFlight, i => commit(calls + i)))
          }),
      }
    })
    const limits = isDurable ? [limitCase(log, count, inFlight)] : []
    await context.measure(ofWaymark, ...ofPeers, ...limits)
  }
  for (const { store: peer } of peers) await peer.close()
}

/** All commits in flight share a write. */
function limitCase(log: BareLog, count: number, inFlight: number): Case {
  const writes = Math.ceil(count / inFlight / PEERS_SHARE)
  const bytes = inFlight * COMMIT_BYTES
  return {
    ...{ ...COMMON, store: LIMIT, variant: `a bare synced write for ${inFlight}` },
    run: answers =>
      counted(async () => {
        const write = async (): Promise<void> => answers.expect(await log.write(bytes), bytes)
        return { ...(await callInFlight(writes, 1, write)), operations: writes * inFlight }
      }, ownCountsWithCpu),
  }
}

export interface Peer {
  name: string
  /** The end of its cases' names. */
  way: 'transactions' | typeof ON_THREAD
  store: Writable
  /** Commits made. */
  committed: number
}

export async function openPeers({ directory: parent, peers }: BenchContext): Promise<Peer[]> {
  const opened: Peer[] = []
  const newFolder = (): Promise<string> => mkdtemp(join(parent, 'durable-'))
  for (const { name, open, blocks } of peers) {
    const store = await open(await newFolder(), true)
    opened.push({ name, way: 'transactions', store, committed: 0 })
    if (!blocks(true)) continue
    const onThread = await openOnThread({ name, directory: await newFolder(), isDurable: true })
    opened.push({ name, way: ON_THREAD, store: onThread, committed: 0 })
  }
  return opened
}

/**
 * Transactions with as many rows and bytes as a commit of Waymark writes. A row of the first and of
 * the last is read afterwards.
 * @param callAll makes the `count` commits
 */
export async function withCommits(
  peer: Peer,
  count: number,
  answers: Answers,
  callAll: (commit: (i: number) => Promise<void>) => Promise<Round>,
): Promise<Round> {
  const commits = Array.from({ length: count }, () => rowsOfCommit(peer.committed++))
  const round = await callAll(async i => {
    await peer.store.putBatch(commits[i])
  })
  const [get] = peer.store.gets()
  for (const [{ key, value }] of [commits[0], commits[count - 1]]) {
    const found = 'now' in get ? get.now(key) : await get.later(key)
    answers.expect(found?.length ?? 0, value.length)
  }
  return round
}

/** The i-th commit: an extent at the end of each of ten partitions in turn, and an object. */
export function rowsOfCommit(i: number): Row[] {
  return Array.from({ length: ROWS_A_COMMIT }, (_, at) => {
    const key = Buffer.alloc(EXTENT_KEY_BYTES, at)
    key.writeUInt32BE(i % PARTITIONS_PER_SHARD, 1)
    key.writeUInt32BE(i, EXTENT_KEY_BYTES - 4)
    return { type: 'put', key, value: Buffer.alloc(EXTENT_VALUE_BYTES, i) }
  })
}

async function puts(context: BenchContext, durability: Durability): Promise<void> {
  await using store = await openStore(join(context.directory, `puts-${durability}`), { durability })
  const records = new Records(store)
  let firstRow = 0
  for (const load of LOADS) {
    const { inFlight } = load
    const count = sized(context, load.puts, inFlight + 1)
    await context.measure({
      workload: 'put',
      variant: `${inFlight} in flight, ${durability}`,
      unit: 'rows',
      operationBytes: ROW_BYTES,
      run: async answers => {
        const put = (i: number): Promise<void> => records.put(firstRow + i)
        const round = await counted(() => callInFlight(count, inFlight, put), ownCountsWithCpu)
        await records.checkPuts(firstRow, firstRow + count, answers)
        firstRow += count
        return round
      },
    })
  }
}
