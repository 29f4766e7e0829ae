/**
 * The workload `members`: the trial of `waymark bench` by which docs/run/sizing.md plans three
 * members. Stateless brokers append shared objects at the pace of real ones.
 */
import { UPLOADS_PER_SECOND } from '../../src/main/cli/tuning/capacity.ts'
import { trial } from '../cluster/mix.ts'
import { CPU_US } from '../harness/counts.ts'
import type { Round } from '../harness/measure.ts'
import type { Run } from '../harness/suite.ts'

export const MEMBER_DETAILS = {
  mainMs: "ms of the members' main threads",
  brokers: 'brokers',
  cores: 'cores of a member',
} as const
const BATCHES = 200
/** For each broker. So many consumers of ten partitions are one consumer group. */
const CONSUMERS = 20

export async function runMembers(run: Run): Promise<void> {
  for (const shards of run.isSmall ? [3] : [3, 8]) {
    for (const consumers of run.isSmall ? [CONSUMERS] : [0, CONSUMERS]) {
      await run.measure({
        workload: 'members',
        variant: `${shards} shards, ${consumers > 0 ? 'with' : 'without'} consumers`,
        roundCount: 1,
        run: () => round(run, shards, consumers),
      })
    }
  }
}

async function round(
  { isSmall, directory }: Run,
  shards: number,
  consumers: number,
): Promise<Round> {
  const [brokers, seconds] = isSmall ? [1, 2] : [4, 10]
  const flags = {
    ...{ nodes: 3, stateless: brokers, shards, workers: 2, dir: directory, time: `${seconds}s` },
    ...{ mix: 'append=1', rate: brokers * UPLOADS_PER_SECOND, waiting: brokers * consumers },
    ...{ batches: BATCHES, partitions: brokers * BATCHES, ...(isSmall && { extents: BATCHES }) },
  }
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
  const { capacity, callsPerSecond, cpuUs } = await trial(['--shared-objects', ...args])
  const planned = capacity && {
    [MEMBER_DETAILS.mainMs]: capacity.mainUsPerObject / 1000,
    [MEMBER_DETAILS.brokers]: capacity.brokers,
    [MEMBER_DETAILS.cores]: capacity.memberCores,
  }
  const details = { [CPU_US]: cpuUs, ...planned }
  return { operations: callsPerSecond * seconds, elapsedMs: 1000 * seconds, details }
}
