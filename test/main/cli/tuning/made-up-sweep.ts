/** The sweep of `waymark tune` over a made-up machine. */
import assert from 'node:assert/strict'
import {
  type Sweep,
  type SweepOptions,
  sweep,
  TUNED,
  type Tuned,
  trialCount,
} from '../../../../src/main/cli/tuning/sweep.ts'
import type { TrialResult } from '../../../../src/main/cli/tuning/trial.ts'
import { allSettings } from '../../../../src/main/config/settings.ts'

export const MIB: number = 1024 * 1024
export const START: Tuned = {
  ...{ threads: 0, shards: 8, workers: 7, ioThreads: 2, memtableBytesMax: 32 * MIB },
  ...{ blockCacheBytesMax: 64 * MIB, cacheBytesMax: 4096 * MIB, readPath: 'auto' },
}
const RESULT: TrialResult = {
  ...{ callsPerSecond: 1000, calls: [], cpuUs: 40, mainCpuUs: 10, loopDelayP99Ms: 1 },
  ...{ memoryBytes: 100, rowBytes: 1, flushedBytes: 1, wasBusy: false, isShort: false },
  ...{ settings: allSettings({}), threads: 0 },
  cpuUsByThread: { callers: 0, main: 10, workers: 20, rest: 10 },
}

export async function sweepOf(
  machine: (settings: Tuned) => Partial<TrialResult>,
  changes: Partial<SweepOptions> = {},
): Promise<Sweep> {
  let trials = 0
  const options: SweepOptions = {
    ...{
      start: START,
      names: TUNED,
      lists: {},
      rounds: 3,
      cores: 8,
      sweepsCores: true,
      nodes: 3,
      partitions: 1000,
    },
    ...{ memoryBytesMax: 1e9, ...changes },
    run: async (settings, _, cores = 1) => {
      trials++
      return { ...RESULT, cpuUs: 39 + cores, ...machine(settings) }
    },
  }
  const result = await sweep(options)
  assert.equal(trials, trialCount(options))
  return result
}
