/**
 * RaftGroup: one member of one Raft group, as a pure state machine (src/main/raft/README.md).
 * Ticks, messages and proposals go in; a ready with work for the caller comes out. It has no clock
 * and no random numbers of its own, never writes to storage, and does nothing asynchronously. Main
 * thread.
 */
import {
  type ConfigChange,
  decodeConfigChange,
  encodeConfigChange,
} from '../../codec/raft/config-change.ts'
import { type ConfState, confStateOf } from './configuration.ts'
import { campaignNow, leaderLost } from './election.ts'
import { CONFIG_KIND, type Entry, NOBODY, type Proposal } from './entry.ts'
import { awaitCommits } from './lazy-commit.ts'
import { propose, reportSnapshot, reportUnreachable } from './leader.ts'
import type { LogStorage } from './log-storage.ts'
import { type Message, message } from './message.ts'
import { type RaftSettings, raftOptions } from './options.ts'
import type { Progress } from './progress.ts'
import { Raft, type Role } from './raft.ts'
import { leasedCommit, requestRead } from './read-index.ts'
import type { ReadCounts } from './reads.ts'
import { type Ready, ReadyMaker } from './ready.ts'
import { applyChange } from './reconfiguration.ts'
import { sendTimeoutNow } from './replication.ts'
import { type StepResult, step, stepProposal, tick } from './step.ts'

export interface RaftStatus {
  readonly role: Role
  readonly term: number
  readonly lead: number
  readonly commit: number
  readonly applied: number
  readonly configuration: ConfState
  /** The progress of each member, on the leader only. Borrowed: valid until the next call. */
  readonly progress: ReadonlyMap<number, Progress>
}

export class RaftGroup {
  readonly #raft: Raft
  readonly #ready: ReadyMaker

  /** @throws RangeError for an option out of range */
  constructor(settings: RaftSettings, storage: LogStorage) {
    this.#raft = new Raft(raftOptions(settings), storage)
    this.#ready = new ReadyMaker(this.#raft)
  }

  get role(): Role {
    return this.#raft.role
  }

  get term(): number {
    return this.#raft.term
  }

  /** The leader that this member knows, or NOBODY. */
  get lead(): number {
    return this.#raft.lead
  }

  /**
   * Whether this node is a voter or learner of the group, as far as it knows. A removed member
   * still votes, since others may not know of the removal yet.
   */
  get isMember(): boolean {
    return this.#raft.isMember
  }

  /** Ticks since this member has heard a leader. */
  get leaderlessTicks(): number {
    return this.#raft.leaderHeardTicks
  }

  /** Index of the newest entry, durable or not. */
  get lastIndex(): number {
    return this.#raft.log.lastIndex
  }

  get readCounts(): Readonly<ReadCounts> {
    return this.#raft.reads.counts
  }

  /** Everything up to this index is committed. */
  get commit(): number {
    return this.#raft.log.committed
  }

  /**
   * Call it every tickMs (see leaseMsMax) or later, never sooner to make up for a late tick.
   * @param nowMs a monotonic clock, for leases
   */
  tick(nowMs: number): void {
    tick(this.#raft, nowMs)
  }

  /**
   * Takes in a message from a member, or a response in a ready to this member itself.
   * @param nowMs the clock of tick(), read after the message has arrived. Only a readIndex needs
   * it, and is not served by a lease without it
   */
  step(received: Message, nowMs: number = Number.POSITIVE_INFINITY): StepResult {
    return step(this.#raft, received, nowMs)
  }

  /**
   * Appends entries, of kinds 1 to 253, if this is the leader. Payloads are kept, not copied.
   * @returns false when they are refused. True does not mean that they will be committed.
   */
  propose(proposals: readonly Proposal[]): boolean {
    if (this.#raft.role === 'leader') return propose(this.#raft, proposals)
    const entries = proposals.map(
      ({ kind, payload }): Entry => ({ term: 0, index: 0, kind, payload }),
    )
    const { id } = this.#raft
    return stepProposal(this.#raft, message('propose', NOBODY, { from: id, entries }))
  }

  /** As propose(). A change that the leader must refuse becomes an entry of REFUSED_KIND. */
  proposeChange(change: ConfigChange): boolean {
    return this.propose([{ kind: CONFIG_KIND, payload: encodeConfigChange(change) }])
  }

  /**
   * The apply side calls this for each entry of CONFIG_KIND, in order, before it steps the
   * response.
   * @returns the new configuration, which the caller keeps with the applied state. Undefined when a
   * snapshot with this entry is being installed: then skip the rest of the work
   */
  applyChange(entry: Entry): ConfState | undefined {
    const change = decodeConfigChange(entry.payload)
    if (!applyChange(this.#raft, entry.index, change)) return undefined
    return confStateOf(this.#raft.configuration)
  }

  /**
   * Begins a linearizable read. A ready will have the index that it must see.
   * @param context a number for the read. Never use it again, not after a restart either, because
   * answers may come late or twice
   * @param nowMs the clock of tick(), read just now, for the lease
   * @returns false when no leader is known
   */
  readIndex(context: number, nowMs: number): boolean {
    return requestRead(this.#raft, context, nowMs)
  }

  /** Starts an election, if this member is not the leader and may campaign. */
  campaign(): void {
    campaignNow(this.#raft)
  }

  /**
   * While held back, this member does not campaign, not even when a leader hands over to it. It
   * still votes, and goes on if it leads.
   */
  holdBack(isHeldBack: boolean): void {
    this.#raft.isHeldBack = isHeldBack
  }

  /**
   * While it is on, committed entries are handed out before this member's own disk has them. A
   * majority has them on disk all the same. The caller must bound the entries that wait for its
   * disk, and write its commit index behind them.
   */
  applyAhead(isOn: boolean): void {
    this.#raft.log.appliesAhead = isOn
  }

  /** While it is on, this member is told of each commit at once, in spite of `lazyKind`. */
  awaitCommits(isOn: boolean): void {
    awaitCommits(this.#raft, isOn)
  }

  /** Asks the leader to hand over to `target`, a voter. It tries for one election timeout. */
  transferLeadership(target: number): void {
    const { term } = this.#raft
    this.step(message('transferLeader', this.#raft.id, { from: target, term }))
  }

  /**
   * Tells `target` to campaign at once, without the entries that it lacks. If it wins, they were
   * never committed. Only a leader may call this.
   */
  abdicate(target: number): void {
    sendTimeoutNow(this.#raft, target)
  }

  /** The commit index, if this member leads with a lease. @param nowMs as of readIndex() */
  leasedCommit(nowMs: number): number | undefined {
    return leasedCommit(this.#raft, nowMs)
  }

  /** Until this time no other member can lead; 0 without a lease. */
  get leaseEndMs(): number {
    return this.#raft.reads.leaseEndMs
  }

  /** Lets a follower vote for another leader at once, unless it may have promised a lease. */
  forgetLeader(): void {
    const { role, options } = this.#raft
    if (role === 'follower' && options.leaseMs === 0) this.#raft.lead = NOBODY
  }

  /** Call it when the connection to the member has ended, or messages to it were lost. */
  reportUnreachable(member: number): void {
    reportUnreachable(this.#raft, member)
    if (member === this.#raft.lead) leaderLost(this.#raft)
  }

  /** Call it when the transport has sent a snapshot to the member, or has failed to. */
  reportSnapshot(member: number, isSent: boolean): void {
    reportSnapshot(this.#raft, member, isSent)
  }

  /** Replaces the random election timeout until the role changes. For tests. */
  setElectionTimeout(ticks: number): void {
    this.#raft.electionTimeout = ticks
  }

  hasReady(): boolean {
    return this.#ready.has()
  }

  /** Hands over the work: the next ready will not have it again. */
  ready(): Ready {
    return this.#ready.take()
  }

  status(): RaftStatus {
    const { role, term, lead, log, configuration, tracker } = this.#raft
    return {
      role,
      term,
      lead,
      commit: log.committed,
      applied: log.applied,
      configuration: confStateOf(configuration),
      progress: role === 'leader' ? tracker.progress : new Map(),
    }
  }

  /** Whether so many ticks without a message would begin an election, or depose this leader. */
  timesOutWithin(ticks: number): boolean {
    const { role, electionElapsed, electionTimeout, options, tracker } = this.#raft
    if (role !== 'leader') return electionElapsed + ticks >= electionTimeout
    return electionElapsed + ticks >= options.electionTicks && !tracker.isQuorumActive()
  }
}
