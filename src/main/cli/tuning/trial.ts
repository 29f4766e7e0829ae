/**
 * A trial: a workload on a new store for a few seconds. Each trial has a process
 * of its own (trial-process.ts), so that it inherits neither memory nor compiled code.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { availableParallelism, cpus, totalmem } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ERROR_CODES, MetastoreError } from '../../../codec/errors.ts'
import { hostName } from '../../../shared/system/host.ts'
import { plural } from '../../base/units.ts'
import type { Settings } from '../../config/settings.ts'
import type { CpuByThread } from '../cpu-times.ts'
import type { CallKind, WorkloadOptions } from './workload.ts'

export interface Trial {
  readonly workload: WorkloadOptions
  readonly settings: Settings
  /** Attached threads that make the calls; 0: the main thread makes them. */
  readonly threads: number
  readonly durationMs: number
  /** The trial makes a folder in this directory for its dataDir and bucket, and removes it. */
  readonly directory: string
  /** Lets the process use only so many cores. See canLimitCores(). */
  readonly cores?: number | undefined
}

export interface TrialResult extends Pick<Trial, 'settings' | 'threads'> {
  callsPerSecond: number
  calls: { kind: CallKind; perSecond: number; p50Ms: number; p99Ms: number }[]
  /** CPU time per call in microseconds: of all threads, and of the main thread alone. */
  cpuUs: number
  mainCpuUs: number
  cpuUsByThread: CpuByThread
  /** Other programs took cores that the trial wanted. */
  wasBusy: boolean
  /** The trial wrote fewer rows than its memtables take under a long load. */
  isShort: boolean
  loopDelayP99Ms: number
  /** Peak resident memory; for a short trial, with the memtables that it has not filled. */
  memoryBytes: number
  /** During the measurement: bytes of rows that were written, and of tables that flushes made. */
  rowBytes: number
  flushedBytes: number
}

export type TrialAnswer = TrialResult | { code: string | undefined; message: string }

const PROGRAM = fileURLToPath(new URL('./trial-process.js', import.meta.url))

/** @throws the store's error; the signal's reason, after the folder is removed */
export async function runTrial(trial: Trial, signal?: AbortSignal): Promise<TrialResult> {
  signal?.throwIfAborted()
  const directory = await mkdtemp(join(trial.directory, 'waymark-trial-'))
  const limit = trial.cores === undefined ? [] : taskset(trial.cores)
  const command = [process.execPath, PROGRAM, JSON.stringify({ ...trial, directory })]
  const [program, ...args] = [...limit, ...command]
  const stderr = process.env.WAYMARK_DEBUG ? 'inherit' : 'ignore'
  const child = spawn(program, args, { stdio: ['ignore', 'ignore', stderr, 'ipc'] })
  const kill = (): boolean => child.kill('SIGKILL')
  signal?.addEventListener('abort', kill)
  try {
    const answers: TrialAnswer[] = []
    child.on('message', (answer: TrialAnswer) => answers.push(answer))
    const [exitCode, killedBy] = await once(child, 'close')
    signal?.throwIfAborted()
    const died = `a trial has ended with ${killedBy ?? exitCode}; set WAYMARK_DEBUG=1 to see why`
    const answer = answers.at(0) ?? { code: 'UNAVAILABLE', message: died }
    if (!('message' in answer)) return answer
    const code = ERROR_CODES.find(known => known === answer.code)
    throw code ? new MetastoreError(code, answer.message) : new Error(answer.message)
  } finally {
    signal?.removeEventListener('abort', kill)
    await rm(directory, { recursive: true })
  }
}

/** Whether the system has `taskset`, and lets this process run on its first core. */
export function canLimitCores(): boolean {
  const [program, ...args] = taskset(1)
  return spawnSync(program, [...args, 'true']).status === 0
}

function taskset(cores: number): string[] {
  return ['taskset', '-c', `0-${cores - 1}`]
}

export function machineText(): string {
  const cores = `${plural(availableParallelism(), 'core')} of ${cpus()[0]?.model ?? 'unknown kind'}`
  const memory = `${Math.round(totalmem() / 2 ** 30)} GiB`
  return `${cores}, ${memory}, ${hostName()}`
}
