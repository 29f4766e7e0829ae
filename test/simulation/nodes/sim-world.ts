/**
 * What a simulated node stands on, from its start to its end: the simulation's disk, bucket and
 * connections. Its shard workers are loops on this thread, which get their turn after each event.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterFile } from '../../../src/codec/bucket/cluster-file.ts'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { stampVersion4 } from '../../../src/codec/uuid.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import type { KnownMembers } from '../../../src/main/cluster/member-book.ts'
import { Racks } from '../../../src/main/cluster/racks.ts'
import type { LogFiles } from '../../../src/main/log/log-files.ts'
import type { NodeWorld } from '../../../src/main/node/world.ts'
import type { ShardThreads } from '../../../src/main/shard/shard-threads.ts'
import { WatchedIo } from '../../../src/main/threads/watched-io.ts'
import type { StartWorker } from '../../../src/main/threads/worker-thread.ts'
import type { IoResults, IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { runIoTask } from '../../../src/workers/io/run-io-task.ts'
import { ShardLoop } from '../../../src/workers/shard-loop.ts'
import type { Dice } from '../../support/dice.ts'
import type { Host } from './host.ts'
import { NO_DIRECTORY } from './node-options.ts'
import { Peers, type Wire } from './peers.ts'

const IO_DEADLINE_MS = 30_000
const MAIN_DELAY_MS = 0.1
/** A worker that has waited for main so often waits for ever. */
const WAITS_MAX = 1000

export interface SimWorldOptions {
  readonly cluster: ClusterFile
  readonly host: Host
  readonly wire: Wire
  /** Replaces the packets of `wire`. */
  readonly listen: NodeWorld['network']['listen']
  readonly dice: Dice
  readonly files: LogFiles
  readonly segmentBytesMax: number
  readonly bucket: ObjectStore
  readonly book: KnownMembers
  /** How long after an event a worker with something to do begins, at most. */
  readonly workerDelayMs: () => number
  readonly areWorkersHung: () => boolean
}

export class SimWorld implements NodeWorld {
  readonly cluster: ClusterFile
  readonly dataDir: NodeWorld['dataDir'] = {
    ...{ path: '', logDirectory: '', cacheDirectory: NO_DIRECTORY, close: () => {} },
  }
  readonly io: NodeWorld['io']
  readonly log: NonNullable<NodeWorld['log']>
  readonly network: NodeWorld['network']
  readonly workers: NonNullable<NodeWorld['workers']>
  peers: Peers | undefined
  readonly #options: SimWorldOptions
  readonly #loops: ShardLoop[] = []
  readonly #plannedLoops = new Set<ShardLoop>()
  #threads: ShardThreads | undefined
  #isMainPlanned = false
  #waits = 0

  constructor(options: SimWorldOptions) {
    const { cluster, files, segmentBytesMax, host, wire, book, bucket } = options
    this.#options = options
    this.cluster = cluster
    this.io = ioOf(bucket)
    this.log = { files, segmentBytesMax }
    this.network = {
      book,
      racks: new Racks({ nodeId: 0, rack: undefined, dataDir: undefined, logger: SILENT }),
      listen:
        options.listen ??
        (async (_, handlers) => {
          this.peers = new Peers(host, wire, handlers)
          return this.peers
        }),
    }
    this.workers = {
      startWorker: this.#startWorker,
      serve: threads => {
        this.#threads = threads
      },
    }
  }

  /** Nothing copies the disks of simulated nodes. */
  async claim(): ReturnType<NodeWorld['claim']> {
    const done = async (): Promise<void> => {}
    return { check: done, settle: done, release: done }
  }

  readonly #startWorker: StartWorker = data => {
    const { dice } = this.#options
    const newId = (into: Uint8Array): void => {
      for (let i = 0; i < 16; i++) into[i] = dice.below(256)
      stampVersion4(into)
    }
    const loop = new ShardLoop({ data, newId, waitForMain: () => this.#waitForMain() })
    this.#loops.push(loop)
    const ended = async (): Promise<void> => {
      while (!loop.isStopping) await sleep(1)
    }
    return { keepAwake: () => {}, ended }
  }

  /** After each event of the host: workers with something to do get their turn. */
  wake(): void {
    const { host, dice, workerDelayMs, areWorkersHung } = this.#options
    if (areWorkersHung()) return
    for (const loop of this.#loops) {
      if (loop.isIdle || this.#plannedLoops.has(loop)) continue
      this.#plannedLoops.add(loop)
      host.later(dice.between(0.01, workerDelayMs()), () => {
        this.#plannedLoops.delete(loop)
        this.#waits = 0
        if (loop.work()) this.#planMain()
      })
    }
  }

  /** Main handles what workers have answered. */
  #planMain(): void {
    if (this.#isMainPlanned) return
    this.#isMainPlanned = true
    const { host, dice } = this.#options
    host.later(dice.between(0.01, MAIN_DELAY_MS), () => {
      this.#isMainPlanned = false
      this.#threads?.handleResponses()
    })
  }

  /** Called in the middle of a worker's turn. Elsewhere main is another thread. */
  #waitForMain(): void {
    if (++this.#waits > WAITS_MAX) throw new Error('a worker waits for main for ever')
    this.#threads?.handleResponses()
  }

  /** The process has ended. */
  release(): void {
    for (const loop of this.#loops) loop.close()
  }
}

/** Tasks run on this thread. close() fails those under way, as that of IoPool does. */
function ioOf(bucket: ObjectStore): NodeWorld['io'] {
  const cache = { write: async () => false, writeRange: async () => false }
  const context = { bucket, deadlineMs: IO_DEADLINE_MS, cacheOf: () => cache }
  // A race with one promise of the end would keep every task's result until then.
  const inFlight = new Set<(error: Error) => void>()
  let closed: Error | undefined
  return new WatchedIo({
    run: <T extends IoTask>(task: T) =>
      new Promise<IoResults[T['type']]>((resolve, reject) => {
        if (closed !== undefined) throw closed
        inFlight.add(reject)
        const result = runIoTask(task, context) as Promise<IoResults[T['type']]>
        void result.then(resolve, reject).then(() => inFlight.delete(reject))
      }),
    close: async () => {
      closed = new MetastoreError('CLOSED', 'the metastore is closed')
      for (const reject of inFlight) reject(closed)
    },
  })
}
