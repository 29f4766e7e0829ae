/**
 * Resting groups: a group in which nothing happens costs nothing. Its leader sends no heartbeats,
 * and its members count no ticks. Instead each node sends every other one a *beat* a tick, which
 * names the resting groups that it leads, and is a heartbeat to each of them. The answer names the
 * groups that are awake there: their leader wakes them, and sends them heartbeats again.
 *
 * Invariants
 *  1. A leader rests when all members have its whole log, all of it is applied, and nothing has
 *     happened for an election timeout. It wakes when something happens, or when a member has not
 *     answered a beat for an election timeout.
 *  2. A follower rests from a beat that names the group to the next one, under the leader that it
 *     knows: so a beat that is lost, late or from a former leader does no harm.
 *  3. After SILENT_TICKS without a beat, the follower counts these ticks at once, and then each. So
 *     it stands for election as late as without resting, and keeps its promise to a lease.
 *  4. Resting leaves out only ticks and heartbeats, which Raft may lose: no vote, entry or read
 *     depends on it.
 */
import { equalBytes } from '../../codec/bytes.ts'
import { NOBODY, type Proposal } from '../raft/entry.ts'
import { type Message, message } from '../raft/message.ts'
import type { RaftGroup } from '../raft/raft-group.ts'
import { AWAKE, BEAT, BEAT_GROUP } from './beats.ts'

/** Two ticks may pass between two beats that are on time. */
const SILENT_TICKS = 3

export interface RestingOptions {
  readonly nodeId: number
  /** By group. */
  readonly cores: readonly RaftGroup[]
  readonly electionTicks: number
  readonly send: (group: number, message: Message) => void
  /** Hands a message to a group's core, and then does what the core wants. */
  readonly step: (group: number, message: Message) => void
}

interface Group {
  readonly core: RaftGroup
  /** While it is awake: ticks since something has happened. */
  quietTicks: number
  /** At a leader that rests: the other members. */
  members: readonly number[]
  /** At a follower that rests: the leader whose beats name the group. Else NOBODY. */
  leader: number
}

export const NO_GROUPS: Uint8Array = new Uint8Array(0)

/**
 * Decides which groups rest. A set of groups is a bitmap. A tick does not read the state of resting
 * groups, so that thousands of them cost no cache misses.
 */
export class Resting {
  readonly #options: RestingOptions
  readonly #groups: readonly Group[]
  readonly #awake: Set<number>
  #ticks = 0
  /** By leader: the tick of its last beat. */
  readonly #heardAt = new Map<number, number>()
  /** By leader: its last beat, if exactly its groups rest here. The same beat changes nothing. */
  readonly #followed = new Map<number, Uint8Array>()
  /** By member: the tick of its last answer to a beat. */
  readonly #answeredAt = new Map<number, number>()
  /** Nodes whose beats have come since the last tick. */
  readonly #heard = new Set<number>()
  /** By member; undefined when the resting groups have changed. */
  #beats: ReadonlyMap<number, Uint8Array> | undefined

  constructor(options: RestingOptions) {
    this.#options = options
    this.#groups = options.cores.map(core => ({ core, quietTicks: 0, members: [], leader: NOBODY }))
    this.#awake = new Set(this.#groups.keys())
  }

  /** Something happens in the group that is more than a heartbeat and its answer. */
  wake(number: number): void {
    const group = this.#groups[number]
    group.quietTicks = 0
    if (this.#awake.has(number)) return
    this.#awake.add(number)
    this.#followed.delete(group.leader)
    group.leader = NOBODY
    group.members = []
    this.#beats = undefined
  }

  onMessage(number: number, { type }: Message): void {
    if (type !== 'heartbeatResponse') this.wake(number)
  }

  /** The node counts a tick. @returns by group, the number of ticks that its core is to count */
  tick(): ReadonlyMap<number, number> {
    this.#ticks++
    const due = new Map<number, number>()
    const { electionTicks } = this.#options
    for (const leader of this.#silent(this.#heardAt, SILENT_TICKS)) {
      for (const [number, group] of this.#groups.entries()) {
        if (group.leader !== leader) continue
        this.wake(number)
        due.set(number, SILENT_TICKS)
      }
    }
    for (const member of this.#silent(this.#answeredAt, electionTicks)) {
      for (const [number, { members }] of this.#groups.entries()) {
        if (members.includes(member)) this.wake(number)
      }
    }
    for (const number of this.#awake) {
      if (due.has(number)) continue
      const group = this.#groups[number]
      group.quietTicks++
      if (group.quietTicks > electionTicks && this.#tryToRest(group)) {
        this.#awake.delete(number)
        this.#beats = undefined
      } else due.set(number, 1)
    }
    return due
  }

  /** Takes out the nodes from which nothing has come for so many ticks. */
  #silent(ticks: Map<number, number>, forTicks: number): number[] {
    if (ticks.size === 0) return []
    const silent = [...ticks].filter(([, tick]) => this.#ticks - tick >= forTicks)
    for (const [node] of silent) ticks.delete(node)
    return silent.map(([node]) => node)
  }

  /**
   * Puts a group to rest if this node leads it and all members are up to date, or if this node is
   * no member. A follower rests only when a beat of its leader names the group: see hear().
   */
  #tryToRest(group: Group): boolean {
    const { role, isMember, lastIndex } = group.core
    if (role !== 'leader') return !isMember
    const { commit, applied, progress } = group.core.status()
    if (commit < lastIndex || applied < lastIndex) return false
    const others = [...progress].filter(([member]) => member !== this.#options.nodeId)
    if (!others.every(([, { isActive, match }]) => isActive && match === lastIndex)) return false
    group.members = others.map(([member]) => member)
    for (const member of group.members) this.#answeredAt.set(member, this.#ticks)
    return true
  }

  /** Ends a tick: tells each node the groups that rest, and that its own beat was heard. */
  sendBeats(): void {
    const beats = this.beats()
    if (beats.size + this.#heard.size === 0) return
    for (const node of new Set([...beats.keys(), ...this.#heard])) {
      const beat = beats.get(node)
      const answer = this.#heard.has(node) ? [{ kind: AWAKE, payload: NO_GROUPS }] : []
      this.#send(node, beat ? [{ kind: BEAT, payload: beat }, ...answer] : answer)
    }
    this.#heard.clear()
  }

  #send(node: number, parts: readonly Proposal[]): void {
    const entries = parts.map(({ kind, payload }) => ({ term: 0, index: 0, kind, payload }))
    const { nodeId: from, send } = this.#options
    send(BEAT_GROUP, message('propose', node, { from, entries }))
  }

  /** Handles a message of BEAT_GROUP. */
  onBeat({ from, entries }: Message): void {
    for (const { kind, payload } of entries) {
      if (kind === AWAKE) this.answered(from, payload)
      else {
        const awake = this.hear(from, payload)
        this.#heard.add(from)
        // At once: these groups need heartbeats soon.
        if (awake.length > 0) this.#send(from, [{ kind: AWAKE, payload: awake }])
      }
    }
  }

  /** The beats to send in each tick, by member. */
  beats(): ReadonlyMap<number, Uint8Array> {
    if (this.#beats !== undefined) return this.#beats
    const beats = new Map<number, Uint8Array>()
    for (const [group, { members }] of this.#groups.entries()) {
      for (const member of members) {
        const groups = beats.get(member) ?? this.#noGroups()
        add(groups, group)
        beats.set(member, groups)
      }
    }
    this.#beats = beats
    return beats
  }

  /** A beat has come. @returns the answer: the groups in it that do not rest here, or NO_GROUPS */
  hear(leader: number, beat: Uint8Array): Uint8Array {
    this.#heardAt.set(leader, this.#ticks)
    const before = this.#followed.get(leader)
    if (before !== undefined && equalBytes(before, beat)) return NO_GROUPS
    const awake = this.#noGroups()
    for (const [number, { core, leader: known }] of this.#groups.entries()) {
      const isNamed = has(beat, number)
      if (isNamed && core.lead === leader && core.commit === core.lastIndex) {
        if (known !== leader) this.#follow(number, leader)
      } else {
        if (isNamed) add(awake, number)
        if (known === leader) this.wake(number)
      }
    }
    if (awake.some(byte => byte !== 0)) return awake
    this.#followed.set(leader, beat.slice())
    return NO_GROUPS
  }

  /** Puts a follower's group to rest. The beat counts as a heartbeat: ticks count anew from it. */
  #follow(number: number, leader: number): void {
    const { nodeId, step } = this.#options
    const group = this.#groups[number]
    const { term, commit } = group.core
    step(number, message('heartbeat', nodeId, { from: leader, term, commit }))
    group.leader = leader
    this.#awake.delete(number)
  }

  /** The answer to a beat. */
  answered(member: number, awake: Uint8Array): void {
    this.#answeredAt.set(member, this.#ticks)
    if (awake.length === 0) return
    for (const group of this.#groups.keys()) if (has(awake, group)) this.wake(group)
  }

  #noGroups(): Uint8Array {
    return new Uint8Array(Math.ceil(this.#groups.length / 8))
  }
}

function add(groups: Uint8Array, group: number): void {
  groups[group >> 3] |= 1 << (group & 7)
}

/** False for a group behind the end of the bitmap. */
function has(groups: Uint8Array, group: number): boolean {
  return (groups[group >> 3] & (1 << (group & 7))) !== 0
}
