/** The machines, bucket and writers of one seed in virtual time, and the means to wait for them. */
import assert from 'node:assert/strict'
import type { Engine } from '../../../src/main/node/engine.ts'
import type { Dice } from '../../support/dice.ts'
import { EventQueue } from '../core/event-queue.ts'
import { NO_TRACE, type Trace, Transcript } from '../core/trace.ts'
import { Bucket } from '../nodes/bucket.ts'
import { Invariants } from '../nodes/invariants.ts'
import { membersOf } from '../nodes/node-options.ts'
import { CREATED_AT } from '../nodes/simulation.ts'
import { Tcp } from '../nodes/tcp.ts'
import { VirtualTime } from '../nodes/virtual-time.ts'
import { Ledger } from './ledger.ts'
import { Machine, type MachineOptions } from './machine.ts'
import { type ChainSettings, DISK_SEGMENTS } from './settings.ts'
import { installSubstitutes, type Surroundings } from './substitutes.ts'

const LOOK_MS = 100
/** The longest wait for anything. It covers elections, the pauses between retries, and flushes. */
const PATIENCE_MS = 60_000

export class Site {
  readonly settings: ChainSettings
  readonly dice: Dice
  readonly queue: EventQueue = new EventQueue()
  readonly transcript: Transcript = new Transcript(() => this.queue.nowMs)
  readonly trace: Trace
  readonly bucket: Bucket
  readonly ledger: Ledger
  /** All machines that ever ran. */
  readonly machines: Machine[] = []
  /** The machines of the present cluster, which the writers use. */
  members: Machine[] = []
  readonly #time: VirtualTime
  readonly tcp: Tcp = new Tcp(this.queue)
  /** By the id of a cluster. */
  readonly #invariants = new Map<string, Invariants>()
  #defect: unknown

  constructor(seed: number, dice: Dice, settings: ChainSettings, keepsTranscript: boolean) {
    const { queue } = this
    const onDefect = this.onDefect
    const trace = keepsTranscript ? this.transcript.trace : NO_TRACE
    this.settings = settings
    this.dice = dice
    this.trace = trace
    this.#time = new VirtualTime(queue, dice.fork())
    this.bucket = new Bucket(seed, () => CREATED_AT + queue.nowMs, onDefect)
    const machines = (): Machine[] => this.members
    this.ledger = new Ledger({ settings, queue, dice: dice.fork(), trace, machines, onDefect })
  }

  /** Runs the story with virtual time and the substitutes installed. */
  async run(story: () => Promise<void>): Promise<void> {
    this.#time.install()
    let uninstall = (): void => {}
    try {
      uninstall = installSubstitutes({
        ...{ dice: this.dice.fork(), onDefect: this.onDefect },
        segmentBytesMax: this.settings.segmentBytes,
        surroundings: () => this.running()?.surroundings as Surroundings,
      })
      await story()
    } finally {
      uninstall()
      this.#time.uninstall()
    }
  }

  /** A machine with an empty volume, which is not started yet. */
  addMachine(
    options: Pick<MachineOptions, 'store' | 'restore'> & Partial<MachineOptions>,
  ): Machine {
    const { settings, queue, trace, bucket } = this
    const machine = new Machine({
      ...{ id: this.machines.length + 1, settings, queue, trace, bucket, dice: this.dice.fork() },
      ...{ time: this.#time, tcp: this.tcp, onDefect: this.onDefect, ...options },
    })
    this.machines.push(machine)
    return machine
  }

  /** A machine whose node is, or is to become, one of these members. */
  addMember(nodeIds: readonly number[], clusterId: string | undefined): Machine {
    const nodeId = this.machines.length + 1
    const [{ host, port }] = membersOf([nodeId])
    const cluster = {
      ...{ nodeId, listen: { host, port }, members: membersOf(nodeIds), insecure: true },
      ...{ replicationFactor: this.settings.nodes, electionTimeoutMs: 300 },
      heartbeatIntervalMs: 100,
    }
    const store = { ...(clusterId && { clusterId }), ...(!this.settings.isSolo && { cluster }) }
    const machine = this.addMachine({ store })
    this.drawDiskSize(machine)
    return machine
  }

  drawDiskSize({ volume, id }: Machine): void {
    const isSmall = { none: false, some: this.dice.chance(50), 'all but node 1': id > 1, all: true }
    if (!isSmall[this.settings.smallDisks]) return
    const segments = this.dice.between(DISK_SEGMENTS.min, DISK_SEGMENTS.max)
    volume.sizeBytes = Math.max(volume.usedBytes, Math.floor(segments * this.settings.segmentBytes))
    this.trace(() => `the disk of node ${id} has ${volume.sizeBytes} bytes`)
  }

  pass(forMs: number): Promise<void> {
    return this.#time.runUntil(this.queue.nowMs + forMs, this.#afterEach)
  }

  /** Lets time pass while `obstacle` names something. @throws that, if it lasts too long */
  async until(obstacle: () => string | undefined): Promise<void> {
    const endMs = this.queue.nowMs + PATIENCE_MS
    for (let found = obstacle(); found !== undefined; found = obstacle()) {
      if (this.queue.nowMs >= endMs) {
        for (const { id, volume } of this.members) {
          this.trace(() => `node ${id} has ${volume.sizeBytes} bytes for ${volume.describe()}`)
        }
        assert.fail(found)
      }
      await this.pass(LOOK_MS)
    }
  }

  /** Makes a call on a machine's node, and repeats it while it fails with UNAVAILABLE or the like. */
  async call(machine: Machine, what: string, work: (engine: Engine) => Promise<void>) {
    let [isDone, calledInLife, problem] = [false, -1, 'it hangs']
    const attempt = (): void => {
      const engine = machine.open
      if (engine === undefined) calledInLife = -1
      else work(engine).then(succeed, fail)
    }
    const succeed = (): void => {
      isDone = true
    }
    const fail = (error: Error & { code?: string }): void => {
      if (!/^(UNAVAILABLE|OVERLOADED|INDETERMINATE|CLOSED)$/.test(error.code ?? '')) {
        this.onDefect(error)
      }
      problem = error.message
      calledInLife = -1
    }
    await this.until(() => {
      if (isDone) return undefined
      if (machine.open !== undefined && calledInLife !== machine.host.life) {
        calledInLife = machine.host.life
        machine.host.later(0, attempt)
      }
      return `${what} at node ${machine.id} does not succeed: ${problem}`
    })
  }

  readonly onDefect = (error: unknown): void => {
    this.#defect ??= error
  }

  /** The machine whose event runs. */
  running(): Machine | undefined {
    return this.machines.find(({ host }) => host === this.#time.owner)
  }

  /** After an event and its microtasks. */
  readonly #afterEach = (): void => {
    const machine = this.running()
    if (machine !== undefined) {
      if (this.members.includes(machine)) this.#observe(machine)
      machine.settle()
      if (!machine.host.isUp) this.tcp.closeOrphans()
    }
    if (this.#defect !== undefined) throw this.#defect
  }

  #observe(machine: Machine): void {
    const clusterId = machine.running?.cluster.clusterId
    if (clusterId === undefined) return
    const invariants = this.#invariants.get(clusterId) ?? new Invariants(this.bucket)
    this.#invariants.set(clusterId, invariants)
    invariants.observe(machine)
  }
}
