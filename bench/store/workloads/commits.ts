/** Durable writes: commits of ten extents, and puts of one row, with 1, 64 and 1024 in flight. */

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Answers } from '../../harness/answers.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import type { Case, Round } from '../../harness/measure.ts'
import type { Target } from '../../harness/targets.ts'
import { type BenchContext, sized } from '../context.ts'
import type { KeyValueStore } from '../peers/key-value-store.ts'
import { Committer } from '../support/committer.ts'
import { Records } from '../support/records.ts'
import type { Row } from '../support/rows.ts'
import { ROW_BYTES } from '../support/rows.ts'
import { openStore } from '../support/stores.ts'

export const EXTENTS_A_COMMIT = 10
export const PARTITIONS_PER_SHARD = 100
/** About what an extent's row has. */
const EXTENT_KEY_BYTES = 29
const EXTENT_VALUE_BYTES = 45

interface Load {
  inFlight: number
  commits: number
  puts: number
  /** For durable commits. */
  targets?: Target[]
}

/** The peers are slower, and make only one of so many commits: about a second as well. */
const PEERS_SHARE = 5

/** As many calls as take about two seconds. */
const LOADS: readonly Load[] = [
  {
    inFlight: 1,
    commits: 3000,
    puts: 3000,
    targets: [{ beside: '@nxtedition/rocksdb', must: 0.9, aim: 1.2 }],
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
  const committer = new Committer(store, PARTITIONS_PER_SHARD, EXTENTS_A_COMMIT)
  // Without a sync the peers have a workload of their own: load.
  const peers = durability === 'fsync' ? await openPeers(context) : []
  for (const load of LOADS) {
    const { inFlight } = load
    const count = sized(context, load.commits, inFlight * 2)
    const ofWaymark: Case = {
      workload: 'commit',
      variant: `${inFlight} in flight, ${durability}`,
      unit: 'commits',
      targets: durability === 'fsync' ? load.targets : undefined,
      prepare: () => committer.preregister(count),
      run: async answers => {
        const round = await callInFlight(count, inFlight, i => committer.commit(i, answers))
        await committer.checkOffsets(answers)
        return round
      },
    }
    const peersCount = sized(context, load.commits / PEERS_SHARE, inFlight * 2)
    const ofPeers = peers.map(peer => ({
      ...{ workload: 'commit', unit: 'commits' },
      variant: `${inFlight} in flight, durable transactions`,
      ...peerCommits(peer, peersCount, commit => callInFlight(peersCount, inFlight, commit)),
    }))
    await context.measure(ofWaymark, ...ofPeers)
  }
  for (const { store: peer } of peers) await peer.close()
}

export interface Peer {
  name: string
  store: KeyValueStore
  /** Commits made. */
  committed: number
}

export async function openPeers({ directory, peers }: BenchContext): Promise<Peer[]> {
  const opened: Peer[] = []
  for (const { name, open } of peers) {
    const folder = join(directory, 'durable', name)
    await mkdir(folder, { recursive: true })
    opened.push({ name, store: await open(folder, true), committed: 0 })
  }
  return opened
}

/**
 * Transactions with as many rows and bytes as a commit of Waymark writes. A row of the first and of
 * the last is read afterwards.
 * @param callAll makes the `count` commits
 */
export function peerCommits(
  peer: Peer,
  count: number,
  callAll: (commit: (i: number) => Promise<void>) => Promise<Round>,
): Pick<Case, 'store' | 'run'> {
  const run = async (answers: Answers): Promise<Round> => {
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
  return { store: peer.name, run }
}

/** The i-th commit: an extent at the end of each of ten partitions in turn, and an object. */
export function rowsOfCommit(i: number): Row[] {
  return Array.from({ length: EXTENTS_A_COMMIT + 1 }, (_, at) => {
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
    const count = sized(context, load.puts, inFlight * 2)
    await context.measure({
      workload: 'put',
      variant: `${inFlight} in flight, ${durability}`,
      unit: 'rows',
      operationBytes: ROW_BYTES,
      run: async answers => {
        const round = await callInFlight(count, inFlight, i => records.put(firstRow + i))
        await records.checkPuts(firstRow, firstRow + count, answers)
        firstRow += count
        return round
      },
    })
  }
}
