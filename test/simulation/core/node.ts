/**
 * A node: its groups, the disk that they share, a clock of its own speed. It works in small steps,
 * may be stopped before any of them, and then goes on from what its disk has. RaftNode cannot drive
 * it, because that fixes the core's settings and applies entries at once. The product's
 * PendingAppends decides when responses leave, and its Resting which groups rest.
 */

import type { ConfState } from '../../../src/main/raft/configuration.ts'
import type { Message } from '../../../src/main/raft/message.ts'
import type { AppendWork } from '../../../src/main/raft/ready.ts'
import { BEAT_GROUP } from '../../../src/main/replication/beats.ts'
import { PendingAppends } from '../../../src/main/replication/pending-appends.ts'
import { Resting } from '../../../src/main/replication/resting.ts'
import type { Dice } from '../../support/dice.ts'
import { DirectReads } from './direct-reads.ts'
import { type Disk, recordsOf } from './disk.ts'
import type { EventQueue } from './event-queue.ts'
import type { Invariants } from './invariants.ts'
import type { Command } from './machine.ts'
import { type ReadAnswer, Replica } from './replica.ts'
import type { ClusterSettings } from './settings.ts'
import type { Trace } from './trace.ts'

/** Thrown where the node loses power. */
const POWER_LOSS: unique symbol = Symbol('power loss')
/** A turn follows what woke the node within this time; much may come together in it. */
const TURN_DELAY_MS = 0.5
/** Applying a few entries takes up to this long. */
export const APPLY_DELAY_MS = 3
/** An answer to a read of an earlier life must not be taken for one of this. */
const CONTEXTS_A_LIFE = 1_000_000

export interface NodeOptions {
  readonly id: number
  readonly settings: ClusterSettings
  readonly queue: EventQueue
  readonly dice: Dice
  readonly disk: Disk
  /** By group. */
  readonly invariants: readonly Invariants[]
  readonly send: (group: number, message: Message) => void
  readonly onApplied: (command: Command) => void
  readonly trace: Trace
}

export class SimNode {
  readonly id: number
  readonly disk: Disk
  readonly #options: NodeOptions
  readonly #clockRate: number
  #replicas: Replica[] = []
  #resting: Resting
  #appending = this.#newAppending()
  /** Ticks of its groups that were left out. */
  restedTicks = 0
  readonly #directReads = new DirectReads()
  /** The configuration at each read of a follower that it confirmed without a round. */
  readonly directlyConfirmed: ConfState[] = []
  /** Counts starts: what was planned before the last one is void. */
  #life = 0
  #isUp = false
  #isPaused = false
  #missed: (() => void)[] = []
  #stepsToPowerLoss = Number.POSITIVE_INFINITY
  #nextTickMs = 0
  #isTurnPlanned = false
  #isApplyPlanned = false
  applyDelayMs: number = APPLY_DELAY_MS

  constructor(options: NodeOptions) {
    this.#options = options
    this.id = options.id
    this.disk = options.disk
    this.disk.onFailed = () => this.#run(() => this.stop('its disk failed'))
    this.disk.onDone = ticket => this.#run(() => this.#appending.onDurable(ticket))
    const { dice, settings } = options
    const { driftMax, isInLockstep } = settings
    const rate = dice.pick([1, 1 + driftMax, dice.between(1, 1 + driftMax)])
    this.#clockRate = isInLockstep ? 1 : rate
    this.#resting = this.#newResting()
  }

  #newResting(): Resting {
    return new Resting({
      nodeId: this.id,
      electionTicks: this.#options.settings.raft.electionTicks,
      cores: this.#replicas.map(({ core }) => core),
      send: this.#options.send,
      step: (group, message) => this.replica(group).core.step(message),
    })
  }

  #newAppending(): PendingAppends<Replica> {
    return new PendingAppends((replica, work) => this.#respond(replica, work))
  }

  get isUp(): boolean {
    return this.#isUp
  }

  replica(group: number): Replica {
    return this.#replicas[group]
  }

  /** Monotonic milliseconds, by this node. */
  get #clockMs(): number {
    return this.#options.queue.nowMs * this.#clockRate
  }

  // -------------------------------------------------------------- life

  start(): void {
    if (this.#isUp) return
    const { settings, dice, invariants, onApplied, trace } = this.#options
    this.#isUp = true
    this.#isTurnPlanned = false
    this.#isApplyPlanned = false
    this.#replicas = invariants.map((of, number) => {
      const log = this.disk.live(number)
      const firstContext = this.#life * CONTEXTS_A_LIFE
      const shared = { settings, dice, invariants: of, onApplied, firstContext }
      return new Replica({ ...shared, node: this.id, number, log })
    })
    this.#resting = this.#newResting()
    this.#appending = this.#newAppending()
    trace(() => `node ${this.id} starts: ${this.#replicas.map(stateOf).join(', ')}`)
    const { tickMs, isInLockstep } = settings
    this.#nextTickMs = this.#clockMs + (isInLockstep ? tickMs : dice.between(0, tickMs))
    this.#planTick()
    this.#wake()
  }

  /** Power is lost at once. */
  stop(why: string): void {
    if (!this.#isUp) return
    this.#options.trace(() => `node ${this.id} stops: ${why}`)
    this.#isUp = false
    this.#isPaused = false
    this.#missed = []
    this.#life++
    this.#stepsToPowerLoss = Number.POSITIVE_INFINITY
    this.disk.crash()
    this.#replicas = []
  }

  /** Power is lost after so many steps. */
  stopAfter(steps: number): void {
    this.#stepsToPowerLoss = steps
  }

  /** As SIGSTOP: nothing runs, what arrives waits; the disk goes on by itself. */
  pause(): void {
    this.#isPaused = this.#isUp
  }

  goOn(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    const missed = this.#missed
    this.#missed = []
    for (const work of missed) this.#run(work)
  }

  /** Work of this node: it waits while the node is paused, and may end with it. */
  #run(work: () => void): void {
    if (!this.#isUp) return
    if (this.#isPaused) {
      const life = this.#life
      this.#missed.push(() => {
        if (life === this.#life) work()
      })
      return
    }
    try {
      work()
    } catch (error) {
      if (error !== POWER_LOSS) throw error
      this.stop('power loss')
      return
    }
    if (this.#isUp) this.#observe()
  }

  #later(delayMs: number, work: () => void): void {
    const life = this.#life
    this.#options.queue.after(delayMs, () => {
      if (life === this.#life) this.#run(work)
    })
  }

  /** Between any two of them the node may lose power. */
  #step(): void {
    if (--this.#stepsToPowerLoss <= 0) throw POWER_LOSS
  }

  #observe(): void {
    for (const { number, core } of this.#replicas) {
      this.#options.invariants[number].observe(this.id, core)
    }
  }

  // -------------------------------------------------------------- what comes in

  receive(group: number, message: Message): void {
    this.#run(() => {
      this.#step()
      if (group === BEAT_GROUP) this.#resting.onBeat(message)
      else {
        this.#resting.onMessage(group, message)
        this.#directReads.received(group, message)
        this.replica(group).core.step(message, this.#clockMs)
      }
      this.#wake()
    })
  }

  /** @param answer what came of it: applied, or refused for good */
  write(group: number, command: Command, answer: (isApplied: boolean) => void): void {
    if (!this.#isUp) answer(false)
    this.#run(() => {
      this.#step()
      this.#resting.wake(group)
      if (!this.replica(group).write(command, () => answer(true))) answer(false)
      this.#wake()
    })
  }

  read(group: number, key: string, answer: ReadAnswer): void {
    this.#run(() => {
      this.#step()
      this.#resting.wake(group)
      this.replica(group).read(key, this.#clockMs, answer)
      this.#wake()
    })
  }

  /** Something that an operator asks of the group's core. */
  ask(group: number, what: (replica: Replica) => void): void {
    this.#run(() => {
      this.#step()
      this.#resting.wake(group)
      what(this.replica(group))
      this.#wake()
    })
  }

  #planTick(): void {
    const { dice, settings } = this.#options
    const dueMs = Math.max(0, this.#nextTickMs - this.#clockMs) / this.#clockRate
    const lateMs = !settings.isInLockstep && dice.chance(20) ? dice.between(0, settings.tickMs) : 0
    this.#later(dueMs + lateMs, () => {
      this.#nextTickMs = this.#clockMs + settings.tickMs
      const due = this.#resting.tick()
      this.restedTicks += this.#replicas.length - due.size
      for (const [group, ticks] of due) {
        this.#step()
        for (let tick = 0; tick < ticks; tick++) this.replica(group).core.tick(this.#clockMs)
      }
      this.#resting.sendBeats()
      this.#wake()
      this.#planTick()
    })
  }

  // -------------------------------------------------------------- turns

  #wake(): void {
    if (this.#isTurnPlanned) return
    this.#isTurnPlanned = true
    this.#later(this.#options.dice.between(0, TURN_DELAY_MS), () => {
      this.#isTurnPlanned = false
      for (const replica of this.#replicas) if (replica.core.hasReady()) this.#turn(replica)
    })
  }

  #turn(replica: Replica): void {
    const { number, core } = replica
    const ready = core.ready()
    const { trace } = this.#options
    if (ready.softState !== undefined) {
      this.#resting.wake(number)
      trace(() => `node ${this.id}: ${stateOf(replica)}`)
    }
    for (const message of ready.messages) this.#send(number, message)
    for (const { context, index } of ready.reads) replica.readReleased(context, index)
    for (const context of ready.readsDropped) replica.readDropped(context)
    if (ready.append !== undefined) this.#append(replica, ready.append)
    if (ready.apply !== undefined) {
      replica.handedOut(ready.apply)
      this.#planApply()
    }
  }

  #send(group: number, message: Message): void {
    this.#step()
    this.#options.invariants[group].sent(this.id, message)
    if (this.#directReads.sent(group, message)) {
      this.directlyConfirmed.push(this.replica(group).core.status().configuration)
    }
    this.#options.send(group, message)
  }

  #append(replica: Replica, work: AppendWork): void {
    this.#step()
    const { settings, invariants } = this.#options
    const { number: group } = replica
    invariants[group].handedOver(this.id, work)
    const records = recordsOf(work, settings.keepsCommit)
    const { mustSync } = work
    const ticket = records.length > 0 ? this.disk.order({ group, records, mustSync }) : undefined
    this.#appending.add(replica, work, ticket)
  }

  #respond(replica: Replica, { snapshot, responses }: AppendWork): void {
    const { number, core } = replica
    const invariants = this.#options.invariants[number]
    if (snapshot !== undefined) replica.install(this.disk.live(number))
    for (const response of responses) {
      if (response.to === this.id) {
        invariants.sent(this.id, response)
        this.#step()
        core.step(response)
      } else this.#send(number, response)
    }
    invariants.observe(this.id, core)
    this.#wake()
  }

  #planApply(): void {
    if (this.#isApplyPlanned) return
    this.#isApplyPlanned = true
    this.#later(this.#options.dice.between(0, this.applyDelayMs), () => {
      this.#isApplyPlanned = false
      for (const replica of this.#replicas) this.#applySome(replica)
      this.#wake()
      if (this.#replicas.some(({ hasToApply }) => hasToApply)) this.#planApply()
    })
  }

  #applySome(replica: Replica): void {
    const { dice, settings } = this.#options
    for (let left = dice.whole(1, 8); left > 0 && replica.hasToApply; left--) {
      this.#step()
      this.#resting.wake(replica.number)
      replica.applyNext()
    }
    const { machine } = replica
    const isDue = machine.index >= replica.checkpointIndex + settings.checkpointEntries
    if (isDue) this.#checkpoint(replica)
  }

  /** The state becomes durable, and then the log before it, or a part of it, is let go. */
  #checkpoint(replica: Replica): void {
    this.#step()
    const { number, machine } = replica
    const snapshot = machine.snapshot()
    replica.checkpointIndex = snapshot.index
    const { disk } = this
    const cutIndex = snapshot.index - this.#options.dice.below(5)
    disk.order({
      group: number,
      mustSync: true,
      records: [
        log => {
          if (snapshot.index > log.newest.index) log.newest = snapshot
        },
        log => {
          const isThere = cutIndex >= log.firstIndex() && cutIndex <= log.lastIndex()
          if (isThere) log.compact(cutIndex)
        },
      ],
    })
  }
}

function stateOf({ number, core }: Replica): string {
  const { role, term, lead, commit } = core
  return `group ${number} ${role} term ${term} lead ${lead} commit ${commit}`
}
