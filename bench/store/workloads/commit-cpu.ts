/**
 * The CPU time of a durable commit under a light load, where commits share no sync and each one
 * wakes the threads. A round's time is the CPU time of the whole process, so its rate is commits
 * per second of CPU time: a ratio of 2 means half the peer's CPU time.
 */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Answers } from '../../harness/answers.ts'
import { CPU_US, counted } from '../../harness/counts.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import { type Case, LIMIT, type Round } from '../../harness/measure.ts'
import { RESERVE_MIN } from '../../harness/object-ids.ts'
import type { Target } from '../../harness/targets.ts'
import { type BenchContext, sized } from '../context.ts'
import { Committer } from '../support/committer.ts'
import { BareLog } from '../support/limits.ts'
import { openStore, SHARDS } from '../support/stores.ts'
import {
  COMMIT_BYTES,
  EXTENTS_A_COMMIT,
  openPeers,
  PARTITIONS_PER_SHARD,
  type Peer,
  rowsOfCommit,
  withCommits,
} from './commits.ts'

const RATES_PER_SECOND = [100, 1000] as const
/** By the rate. */
const TARGETS: Readonly<Record<number, Target[]>> = {
  100: [{ beside: 'better-sqlite3', must: 0.8, aim: 1.1 }],
}
const ROUND_SECONDS = 2
/** Each shard refills its ids once in so many commits. A shorter round might pay for none. */
const REFILL_COMMITS = (SHARDS * RESERVE_MIN) / 2
/** Commits before the first round: at these rates V8 would compile during all rounds. */
const WARM_UP_COMMITS = 5000
const COMMON = { workload: 'commit-cpu', unit: 'commits' } as const

export async function runCommitCpu(context: BenchContext): Promise<void> {
  await using store = await openStore(join(context.directory, 'waymark'), { durability: 'fsync' })
  const committer = new Committer(store, PARTITIONS_PER_SHARD, EXTENTS_A_COMMIT)
  await using log = await BareLog.open(join(context.directory, 'bare'))
  const peers = await openPeers(context)
  await warmUp(committer, peers, sized(context, WARM_UP_COMMITS, 2))
  for (const rate of RATES_PER_SECOND) {
    const count = sized(context, Math.max(rate * ROUND_SECONDS, REFILL_COMMITS), 5)
    await context.measure(
      ownCase(committer, count, rate),
      ...peers.map(
        (peer): Case => ({
          ...{ ...COMMON, store: peer.name },
          variant: `per CPU second, at ${rate} a second, durable ${peer.way}`,
          run: answers => withCommits(peer, count, answers, one => callEvenly(count, rate, one)),
        }),
      ),
      limitCase(log, Math.ceil(count / 4), rate),
    )
  }
  for (const { store: peer } of peers) await peer.close()
}

async function warmUp(committer: Committer, peers: readonly Peer[], count: number): Promise<void> {
  await callInFlight(count, 1, i => committer.commit(i, new Answers()))
  for (const peer of peers) {
    for (let i = 0; i < count; i++) await peer.store.putBatch(rowsOfCommit(peer.committed++))
  }
}

function ownCase(committer: Committer, count: number, rate: number): Case {
  return {
    ...COMMON,
    variant: `per CPU second, at ${rate} a second, fsync`,
    targets: TARGETS[rate],
    run: async answers => {
      const round = await callEvenly(count, rate, i => committer.commit(i, answers))
      await committer.checkOffsets(answers)
      return round
    },
  }
}

function limitCase(log: BareLog, count: number, rate: number): Case {
  return {
    ...{ ...COMMON, store: LIMIT, variant: `bare synced writes, at ${rate} a second` },
    run: answers =>
      callEvenly(count, rate, async () => {
        answers.expect(await log.write(COMMIT_BYTES), COMMIT_BYTES)
      }),
  }
}

function callEvenly(
  count: number,
  rate: number,
  call: (i: number) => Promise<void>,
): Promise<Round> {
  return counted(() => timeEvenCalls(count, rate, call))
}

/**
 * Begins each call at its time, and sleeps until the next one. callAtRate() wakes every
 * millisecond: that would take more CPU time than the calls, and bring every ratio near 1.
 */
async function timeEvenCalls(
  count: number,
  ratePerSecond: number,
  call: (i: number) => Promise<void>,
): Promise<Round> {
  const latenciesMs: number[] = []
  const calls: Promise<unknown>[] = []
  const cpuBefore = process.cpuUsage()
  const startedAt = performance.now()
  for (let i = 0; i < count; i++) {
    const earlyMs = startedAt + (i * 1000) / ratePerSecond - performance.now()
    if (earlyMs > 0) await sleep(Math.ceil(earlyMs))
    const calledAt = performance.now()
    calls.push(call(i).then(() => latenciesMs.push(performance.now() - calledAt)))
  }
  await Promise.all(calls)
  const { user, system } = process.cpuUsage(cpuBefore)
  const details = { [CPU_US]: (user + system) / count }
  return { operations: count, elapsedMs: (user + system) / 1000, latenciesMs, details }
}
