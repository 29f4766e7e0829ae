/**
 * A machine with a volume, and a supervisor that starts its node again whenever the process has
 * ended. Nobody repairs anything. A start or a running node may fail only because of a disk error in
 * the same life, or a bad bucket, and then only with UNAVAILABLE. A full disk is no such reason.
 * An operator's slip is one, if the machine has `onRefusal`.
 */
import { MetastoreError } from '../../../src/codec/errors.ts'
import type { Logger } from '../../../src/main/base/logger.ts'
import type { RestoreRequest } from '../../../src/main/bootstrap/restore-request.ts'
import { Engine } from '../../../src/main/node/engine.ts'
import { openStatelessWorld } from '../../../src/main/node/stateless-world.ts'
// A simulation cannot wait for the real files that a first comparison would load.
import '../../../broker/src/housekeeping.ts'
import { openNodeWorld } from '../../../src/main/node/open-node.ts'
import {
  type CheckedOptions,
  checkOptions,
  type MetastoreOptions,
} from '../../../src/main/options/options.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { CacheFiles } from '../../../src/workers/io/cache-files.ts'
import type { Dice } from '../../support/dice.ts'
import type { EventQueue } from '../core/event-queue.ts'
import { logTo, type Trace } from '../core/trace.ts'
import { Host, type StopKind } from '../nodes/host.ts'
import { ioOf, type SimIo } from '../nodes/sim-io.ts'
import { SimWorkers } from '../nodes/sim-workers.ts'
import type { Tcp } from '../nodes/tcp.ts'
import type { VirtualTime } from '../nodes/virtual-time.ts'
import { DiskAccess, type DiskCall } from './disk-access.ts'
import type { Blow, Fault } from './faults.ts'
import { OutageBucket } from './outage-bucket.ts'
import { type ChainSettings, LOG_SEGMENTS } from './settings.ts'
import type { Surroundings } from './substitutes.ts'
import { MOUNT_POINT } from './system-calls.ts'
import { Volume } from './volume.ts'

/** Longer than a request is on its way to the bucket. */
const RESTART_MS = { min: 25, max: 400 }
/** A process that has survived a disk error for so long is restarted all the same. */
const SURVIVAL_MS = 700
const REFUSALS: readonly string[] = ['CONFLICT', 'UNAVAILABLE', 'CORRUPTION']

export interface MachineOptions {
  readonly id: number
  readonly settings: ChainSettings
  readonly store: Partial<MetastoreOptions>
  /** Each start restores this, until dataDir has a cluster. */
  readonly restore?: RestoreRequest
  /** Each start runs this command first, until dataDir has a cluster. */
  readonly create?: (io: SimIo, options: CheckedOptions) => Promise<unknown>
  readonly bucket: ObjectStore
  readonly queue: EventQueue
  readonly time: VirtualTime
  readonly tcp: Tcp
  readonly dice: Dice
  readonly trace: Trace
  readonly onDefect: (error: unknown) => void
  /** Gets the error that ends a start or a running node. The supervision then ends too. */
  readonly onRefusal?: (error: MetastoreError) => void
}

/** One process. */
interface Life extends Surroundings {
  readonly workers: SimWorkers
  readonly startMs: number
  engine?: Engine
  isClosing?: boolean
  hadDiskError?: boolean
  /** Volume.rejections when the present fault was armed. */
  rejections: number
  /** The disk calls until the fault strikes. */
  callsLeft: number
}

export class Machine {
  readonly id: number
  readonly host: Host
  readonly volume: Volume
  readonly bucket: OutageBucket
  /** Whether the supervisor starts the node again. */
  isSupervised = true
  hasLostPower = false
  /** Counts the faults that have struck: all, those in a start, and those on a full disk. */
  readonly struck = { faults: 0, inStarts: 0, whileFull: 0 }
  #options: MachineOptions
  readonly #logger: Logger
  /** The first one belongs to the present life. */
  readonly #faults: Fault[] = []
  #life: Life | undefined
  #stopKind: StopKind = 'process'

  constructor(options: MachineOptions) {
    const { id, queue, time, trace, dice, settings, bucket } = options
    this.#options = options
    this.id = id
    this.host = new Host({ id, queue, time, trace, skewMs: dice.whole(-500, 500) })
    this.host.onDying = kind => {
      this.#stopKind = kind
    }
    this.volume = new Volume(settings.pageBytes)
    this.bucket = new OutageBucket(queue, dice.fork(), this.host, bucket)
    this.#logger = logTo(trace, id)
  }

  get surroundings(): Surroundings | undefined {
    return this.#life
  }

  /** The node, from the end of open() until its process ends. */
  get running(): Engine | undefined {
    return this.host.isDying ? undefined : this.#life?.engine
  }

  /** The node, while it serves callers. */
  get open(): Engine | undefined {
    return this.#life?.isClosing ? undefined : this.running
  }

  get hasFaults(): boolean {
    return this.#faults.length > 0
  }

  /** Each fault ends one life, after those that are planned already. */
  afflict(faults: readonly Fault[]): void {
    this.#options.trace(() => `node ${this.id} will meet ${JSON.stringify(faults)}`)
    const isArmed = this.hasFaults
    this.#faults.push(...faults)
    if (!isArmed && this.#life !== undefined) this.#arm(this.#life)
  }

  /** Sets what later starts do before they open the node. */
  setCommand(command: Pick<MachineOptions, 'restore' | 'create'>): void {
    const { restore, create, ...others } = this.#options
    this.#options = { ...others, ...command }
  }

  start(afterMs = 0): void {
    this.#options.queue.after(afterMs, () => {
      if (this.host.isUp) return
      this.host.start()
      this.host.run(() => this.#begin())
    })
  }

  /** Ends the process, and the supervision. */
  stop(blow: Blow): void {
    this.isSupervised = false
    const life = this.#life
    if (life !== undefined) this.host.later(0, () => this.#strike(life, blow))
  }

  /** After each event of the host. */
  settle(): void {
    if (this.host.isDying) this.#end()
    else this.#life?.workers.wake()
  }

  #begin(): void {
    const { host, volume, bucket } = this
    const { settings, store, dice, tcp, trace } = this.#options
    trace(() => `node ${this.id} starts on ${volume.describe()}`)
    const life: Life = {
      disk: new DiskAccess(volume, host, dice, call => this.#fails(life, call)),
      io: ioOf(bucket, directory => new CacheFiles(directory)),
      sockets: tcp.socketsOf(host),
      workers: new SimWorkers({
        host,
        dice,
        workerDelayMs: () => 0.3,
        areWorkersHung: () => false,
        hasOrderedIds: settings.hasOrderedIds,
      }),
      startMs: this.#options.queue.nowMs,
      rejections: 0,
      callsLeft: Number.POSITIVE_INFINITY,
    }
    this.#life = life
    this.#arm(life)
    const { shards, cacheBytesMax, memtableBytesMax } = settings
    const logBytesMax = LOG_SEGMENTS * settings.segmentBytes
    const checked = checkOptions({
      ...{ dataDir: `${MOUNT_POINT}/data`, objectStore: bucket, logger: this.#logger, ...store },
      ...{
        shards,
        cacheBytesMax,
        logBytesMax,
        workers: 1,
        blockCacheBytesMax: 262_144,
      },
    })
    // Memtables are smaller than callers may choose.
    const options = { ...checked, memtableBytesMax }
    const { restore, create }: Partial<MachineOptions> = volume.find('data/cluster.json')
      ? {}
      : this.#options
    const { workers } = life
    const { cluster } = options
    const open = () =>
      (cluster?.isStateless
        ? openStatelessWorld(options, cluster)
        : openNodeWorld(options, restore)
      ).then(opened => ({ ...opened, workers }))
    const world = create ? create(life.io, options).then(open) : open()
    Engine.open(options, restore, world).then(
      engine => this.#opened(life, engine),
      (error: unknown) => this.#failed(life, 'does not start', error),
    )
  }

  #opened(life: Life, engine: Engine): void {
    if (this.host.isDying) return
    this.#options.trace(() => `node ${this.id} is open`)
    life.engine = engine
    this.#setTimer(life)
    void engine.closed.then(error => error && this.#failed(life, 'has failed', error))
  }

  #failed(life: Life, what: string, error: unknown): void {
    if (this.host.isDying) return
    const { dice, onDefect, onRefusal } = this.#options
    const { code, message } = error as MetastoreError
    if (REFUSALS.includes(code) && onRefusal !== undefined) {
      this.isSupervised = false
      onRefusal(error as MetastoreError)
      if (life.engine === undefined) this.host.die('process', message)
      else this.#close(life, 'close')
      return
    }
    const isExplained =
      life.hadDiskError || (life.engine === undefined && this.bucket.wasDownAfter(life.startMs))
    const isUnavailable = error instanceof MetastoreError && code === 'UNAVAILABLE'
    if (!isExplained || !isUnavailable || (/ENOSPC/.test(message) && !life.hadDiskError)) {
      onDefect(new Error(`node ${this.id} ${what}: ${code}: ${message}`, { cause: error }))
    } else if (life.engine !== undefined && dice.chance(50)) this.#close(life, 'close')
    else this.host.die('process', message)
  }

  #end(): void {
    const { dice } = this.#options
    const life = this.#life
    const fault = this.#faults.shift()
    if (fault !== undefined) {
      this.struck.faults++
      if (life?.engine === undefined) this.struck.inStarts++
      if (this.volume.rejections > (life?.rejections ?? 0)) this.struck.whileFull++
    }
    this.#life = undefined
    this.host.stop()
    if (this.#stopKind === 'power') {
      const percent = fault?.blow === 'reboot' ? 100 : dice.pick([0, 50, 90])
      this.volume.cutPower(() => dice.chance(percent))
      this.hasLostPower = true
    } else if (dice.chance(15)) this.volume.evict()
    this.volume.opened.length = 0
    if (this.isSupervised) this.start(dice.between(RESTART_MS.min, RESTART_MS.max))
  }

  // -------------------------------------------------------------- faults

  #arm(life: Life): void {
    const fault = this.#faults.at(0)
    if (fault === undefined) return
    const { blow, during, step } = fault
    life.rejections = this.volume.rejections
    if (during === 'start' && (blow === 'power cut' || blow === 'kill')) {
      this.host.dieAfter(step, stopKindOf(blow))
    } else if (during === 'start' || during === 'freeing') life.callsLeft = step
    if (life.engine !== undefined) this.#setTimer(life)
  }

  #setTimer(life: Life): void {
    const fault = this.#faults.at(0)
    if (fault === undefined) return
    this.host.later(fault.afterOpenMs, () => {
      if (fault.during !== 'close') return this.#strike(life, fault.blow)
      life.callsLeft = fault.step
      this.#close(life, 'close')
    })
  }

  #strike(life: Life, blow: Blow): void {
    if (blow === 'close' || blow === 'reboot') this.#close(life, blow)
    else if (blow === 'power cut' || blow === 'kill') this.host.die(stopKindOf(blow), blow)
    else {
      if (!life.hadDiskError) life.callsLeft = 1
      this.host.later(SURVIVAL_MS, () => this.#close(life, 'close'))
    }
  }

  #close(life: Life, blow: Blow): void {
    if (life.isClosing) return
    this.#options.trace(() => `node ${this.id} closes`)
    life.isClosing = true
    life.engine?.close().then(
      () => this.host.die(stopKindOf(blow), 'it has closed'),
      (error: unknown) => {
        if (life.hadDiskError) this.host.die(stopKindOf(blow), 'close() has failed')
        else this.#failed(life, 'does not close', error)
      },
    )
  }

  /** Counts a disk call towards the present fault. @returns whether the call fails */
  #fails(life: Life, { name, path, isSync }: DiskCall): boolean {
    const fault = this.#faults.at(0)
    if (fault === undefined || (fault.blow === 'failed sync' && !isSync)) return false
    const { blow, during } = fault
    if (during === 'freeing' && this.volume.rejections === life.rejections) return false
    if (--life.callsLeft !== 0) return false
    if (blow !== 'failed sync' && blow !== 'disk error') {
      this.#strike(life, blow)
      return false
    }
    this.#options.trace(() => `node ${this.id}: EIO at ${name} of ${path}`)
    life.hadDiskError = true
    return true
  }
}

function stopKindOf(blow: Blow): StopKind {
  return blow === 'power cut' || blow === 'reboot' ? 'power' : 'process'
}
