/** Starts a broker in a process of its own, so that it shares nothing with the load but the cores. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { MetastoreOptions } from 'waymark'
import type { BrokerOptions } from '../src/options/broker-options.ts'

const PROGRAM = fileURLToPath(new URL('./run-broker.js', import.meta.url))

/** While this variable of the environment is set, brokers level only if their settings say so. */
export const NO_LEVELLING = 'BENCH_WITHOUT_LEVELLING'

export interface BrokerSettings
  extends Pick<
    BrokerOptions,
    | 'acls'
    | 'listeners'
    | 'users'
    | 'topicDefaults'
    | 'uploadIntervalMs'
    | 'objectBytesMax'
    | 'memoryBytesMax'
    | 'checkThreads'
    | 'cacheBytesMax'
    | 'readCacheBytesMax'
    | 'groupInitialDelayMs'
    | 'consumerHeartbeatMs'
    | 'upkeep'
  > {
  /**
   * default: as Broker.start() without a metastore. far: a request takes as long as one of S3
   * (far-object-store.ts), and uploads are 250 ms apart. stoppable: a directory that stopBucket()
   * stops.
   */
  readonly bucket: 'default' | 'memory' | 'directory' | 'far' | 'stoppable'
  /** A directory that exists, in which a far bucket has its objects. Default: memory. */
  readonly farDirectory?: string
  /** Default 1. */
  readonly shards?: number
  /** Overrule the options that follow from `bucket`. */
  readonly metastore?: Partial<MetastoreOptions>
  /** The broker's own. */
  readonly directory: string
}

export interface ProcessStatus {
  /** CPU time of all threads since the process began. */
  readonly cpuMs: number
  /** The main thread's part of it. Only for this project's broker, on Linux. */
  readonly mainCpuMs?: number | undefined
  readonly residentBytes: number
  /** The most since the process began. */
  readonly peakResidentBytes: number
}

export interface BrokerStatus extends ProcessStatus {
  /** Requests to the slow bucket since the process began. */
  readonly requests: { readonly records: number; readonly metadata: number }
}

export class BrokerProcess {
  readonly address: string
  /** By performance.now(): when the process was started. */
  readonly startedAt: number
  readonly #child: ChildProcess
  readonly #exited: Promise<unknown>
  readonly #directory: string

  private constructor(child: ChildProcess, address: string, directory: string, startedAt: number) {
    this.startedAt = startedAt
    this.#child = child
    this.#exited = once(child, 'exit')
    this.address = address
    this.#directory = directory
  }

  /**
   * @param folder in which the broker gets a directory, which goes with it
   * @param profiles where the process writes a CPU profile when it ends
   */
  static async start(
    folder: string,
    settings: Omit<BrokerSettings, 'directory'>,
    profiles: string | undefined,
  ): Promise<BrokerProcess> {
    const directory = await mkdtemp(join(folder, 'broker-'))
    const profiling = profiles === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${profiles}`]
    const startedAt = performance.now()
    const child = fork(PROGRAM, [JSON.stringify({ ...settings, directory })], {
      execArgv: profiling,
      // The benchmark's huge pages break a limit on memory (docs/broker/options.md).
      ...(settings.memoryBytesMax && { env: { ...process.env, GLIBC_TUNABLES: undefined } }),
    })
    return new BrokerProcess(child, (await answerOf(child)) as string, directory, startedAt)
  }

  status(): Promise<BrokerStatus> {
    this.#child.send('status')
    return answerOf(this.#child) as Promise<BrokerStatus>
  }

  metrics(): Promise<string> {
    this.#child.send('metrics')
    return answerOf(this.#child) as Promise<string>
  }

  /** From now on no put to a stoppable bucket ends. */
  async stopBucket(): Promise<void> {
    this.#child.send('stop')
    await answerOf(this.#child)
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exited
  }

  /** @param keepsFiles they go with the folder of the run */
  async close(keepsFiles = false): Promise<void> {
    if (this.#child.connected) this.#child.disconnect()
    await this.#exited
    if (!keepsFiles) await rm(this.#directory, { recursive: true, force: true })
  }
}

/** The next message of a process. @throws Error when it ends before */
export async function answerOf(child: ChildProcess): Promise<unknown> {
  const ended = new AbortController()
  const exit = once(child, 'exit', { signal: ended.signal }).then(([code]) => {
    throw new Error(`${child.spawnfile} ended with ${code} and gave no answer`)
  })
  try {
    const [message] = await Promise.race([once(child, 'message', { signal: ended.signal }), exit])
    return message
  } finally {
    ended.abort()
  }
}
