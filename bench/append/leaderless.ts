/**
 * The workload `leaderless`: three nodes append to the same 50 partitions of one shard. In the
 * baseline, each node has 50 partitions of its own in that shard, and calls addObjects() with its
 * own offsets. Each node is a process, and they talk over loopback.
 */
import { join } from 'node:path'
import { Answers } from '../harness/answers.ts'
import type { Case, Round } from '../harness/measure.ts'
import type { Run } from '../harness/suite.ts'
import { BASELINE } from '../harness/targets.ts'
import { BenchCluster } from '../store/cluster/bench-cluster.ts'
import { roundOf } from '../store/cluster/timed-load.ts'
import { Group } from './writers.ts'

const LEAST_SHARE = "the slowest node's share"
const SHARED = 'append to the same partitions'
const APART = 'addObjects to separate partitions'
const CALLERS_A_NODE = 4
/** V8 needs thousands of commits on each node to optimize their code. */
const WARM_UP_ROUNDS = 5
/** A leader that waits for a core must keep its shards. */
const ELECTION_TIMEOUT_MS = 4000

export async function runLeaderless(run: Run, roundMs: number): Promise<void> {
  const settings = {
    overload: 'wait',
    cluster: { electionTimeoutMs: ELECTION_TIMEOUT_MS },
  } as const
  await using cluster = await BenchCluster.start(run, join(run.directory, 'nodes'), settings)
  const shared = new Group([])
  const round = async (isShared: boolean): Promise<Round> => {
    const order = { isShared, inFlight: CALLERS_A_NODE, durationMs: roundMs }
    const reports = await cluster.askAll('append', order)
    for (const { offsets } of reports) for (const offset of offsets) shared.offsets.push(offset)
    shared.check(new Answers())
    const all = roundOf(reports)
    const least = Math.min(...reports.map(({ calls }) => calls))
    return { ...all, details: { ...all.details, [LEAST_SHARE]: least / all.operations } }
  }
  const caseOf = (variant: string): Case => ({
    ...{ workload: 'leaderless', variant, unit: 'commits' },
    async prepare(number) {
      const warmUps = number === 0 && !run.isSmall ? WARM_UP_ROUNDS : 0
      for (let i = 0; i < warmUps; i++) await round(variant === SHARED)
    },
    run: () => round(variant === SHARED),
  })
  const targets = [
    { beside: BASELINE, must: 0.85, aim: 1.1 },
    { beside: BASELINE, detail: LEAST_SHARE, must: 0.8, aim: 1 },
  ]
  await run.measure({ ...caseOf(APART), isBaseline: true }, { ...caseOf(SHARED), targets })
}
