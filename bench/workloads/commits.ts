/** Durable writes: commits of ten extents, and puts of one row, with 1, 64 and 1024 in flight. */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { Answers } from '../answers.ts'
import { type BenchContext, sized } from '../bench-context.ts'
import { Committer } from '../committer.ts'
import { callInFlight } from '../in-flight.ts'
import { Latencies } from '../latencies.ts'
import type { Case, Target } from '../measure.ts'
import type { KeyValueStore } from '../peers/key-value-store.ts'
import { Records, ROW_BYTES } from '../records.ts'
import type { Row } from '../rows.ts'
import { openStore } from '../stores.ts'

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
  target?: Target
}

/** The peers are slower, and make only one of so many commits: about a second as well. */
const PEERS_SHARE = 5

/** As many calls as take about two seconds. */
const LOADS: readonly Load[] = [
  {
    inFlight: 1,
    commits: 3000,
    puts: 3000,
    target: { peer: '@nxtedition/rocksdb', must: 0.9, aim: 1.2 },
  },
  { inFlight: 64, commits: 30_000, puts: 100_000 },
  { inFlight: 256, commits: 40_000, puts: 200_000, target: { peer: 'lmdb', must: 5.5, aim: 8 } },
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
      target: durability === 'fsync' ? load.target : undefined,
      prepare: () => committer.preregister(count),
      run: async () => {
        const answers = new Answers()
        const latencies = new Latencies()
        const elapsedMs = await callInFlight(count, inFlight, latencies, i =>
          committer.commit(i, answers),
        )
        await committer.checkOffsets(answers)
        return { operations: count, elapsedMs, answers, latencies }
      },
    }
    const peersCount = sized(context, load.commits / PEERS_SHARE, inFlight * 2)
    await context.measure(ofWaymark, ...peers.map(peer => peerCase(peer, peersCount, inFlight)))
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

/** Transactions with as many rows and bytes as a commit of Waymark writes. */
function peerCase(peer: Peer, count: number, inFlight: number): Case {
  let commits: Row[][] = []
  return {
    ...{ workload: 'commit', store: peer.name, unit: 'commits' },
    variant: `${inFlight} in flight, durable transactions of the same rows`,
    prepare: () => {
      commits = Array.from({ length: count }, () => rowsOfCommit(peer.committed++))
    },
    run: async () => {
      const latencies = new Latencies()
      const elapsedMs = await callInFlight(count, inFlight, latencies, async i => {
        await peer.store.putBatch(commits[i])
      })
      return { operations: count, elapsedMs, answers: await checkPeer(peer, commits), latencies }
    },
  }
}

/** Reads a row of the first and of the last commit. */
export async function checkPeer({ store }: Peer, commits: readonly Row[][]): Promise<Answers> {
  const answers = new Answers()
  const [get] = store.gets()
  for (const [{ key, value }] of [commits[0], commits[commits.length - 1]]) {
    const found = 'now' in get ? get.now(key) : await get.later(key)
    answers.expect(found?.length ?? 0, value.length)
  }
  return answers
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
      run: async () => {
        const latencies = new Latencies()
        const elapsedMs = await callInFlight(count, inFlight, latencies, i =>
          records.put(firstRow + i),
        )
        const answers = new Answers()
        await records.checkPuts(firstRow, firstRow + count, answers)
        return { operations: count, elapsedMs, answers, latencies }
      },
      finish: () => {
        firstRow += count
      },
    })
  }
}
