/**
 * Raft: the state of one member of one group (figure 2 of the paper), and its changes of role. The
 * other files of this folder are functions that change this object: step.ts is where they begin.
 *
 * Invariants:
 * 1. The term never falls. A member gives at most one vote per term.
 * 2. Votes and acknowledgements are promises, so they leave only when they are durable: they go to
 *    `afterAppend`, also those to this member itself.
 * 3. Only a leader creates entries.
 */
import type { Configuration } from './configuration.ts'
import type { HardState } from './entry.ts'
import { NOBODY } from './entry.ts'
import type { LogStorage } from './log-storage.ts'
import { restoredMembership } from './membership.ts'
import { isVoteMessage, type Message, type MessageType, message } from './message.ts'
import type { RaftOptions } from './options.ts'
import type { Progress } from './progress.ts'
import { RaftLog } from './raft-log.ts'
import { Reads } from './reads.ts'
import { Tracker } from './tracker.ts'

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

export class Raft {
  readonly options: RaftOptions
  readonly log: RaftLog
  readonly reads: Reads
  tracker: Tracker
  term = 0
  vote: number = NOBODY
  role: Role = 'follower'
  lead: number = NOBODY
  /** Ticks since it heard the leader or voted; at a leader, since it checked its quorum. */
  electionElapsed = 0
  heartbeatElapsed = 0
  /**
   * Random in [electionTicks, 2 * electionTicks), so that split votes are rare (paper, 5.2); with
   * quick elections half of that range is enough.
   */
  electionTimeout = 0
  /** Set by the caller while this member must not become leader. It still votes. */
  isHeldBack = false
  /** Another node said that this one was removed, and no leader was heard since (step.ts). */
  isRemoved = false
  /**
   * Ticks since this member heard a leader, to which it thereby promised a lease (6.4.1). Starts at
   * 0: promises are not on disk, so a restart may have followed one.
   */
  leaderHeardTicks = 0
  /** The member that this leader is handing over to (dissertation 3.10). */
  transferee: number = NOBODY
  /** Index of the newest configuration change. The next one must wait until it is applied (4.1). */
  pendingChangeIndex = 0
  /** The configuration includes all changes up to this index. */
  configurationIndex: number
  uncommittedBytes = 0
  /** Set by the caller while this member wants to learn of each commit at once (lazy-commit.ts). */
  awaitsCommits = false
  /** At a leader: the newest entry whose commit all followers are told at once. */
  urgentIndex = 0
  /** Messages to send now. */
  messages: Message[] = []
  /** Messages to send when all that the next ready appends is durable. */
  afterAppend: Message[] = []

  constructor(options: RaftOptions, storage: LogStorage) {
    this.options = options
    this.log = new RaftLog(storage, options)
    this.tracker = new Tracker(options)
    const { hardState, configuration } = storage.initialState()
    this.tracker.adopt(restoredMembership(configuration), this.log.lastIndex)
    if (hardState !== undefined) this.#load(hardState)
    this.reads = new Reads(options.leaseMs)
    if (options.applied > 0) this.log.appliedTo(options.applied, 0)
    this.configurationIndex = this.log.applied
    this.becomeFollower(this.term, NOBODY)
  }

  get id(): number {
    return this.options.id
  }

  get configuration(): Configuration {
    return this.tracker.configuration
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed }
  }

  progressOf(member: number): Progress | undefined {
    return this.tracker.progress.get(member)
  }

  /** Whether it could lead: it is a voter, and is not installing a snapshot. */
  get isPromotable(): boolean {
    const own = this.progressOf(this.id)
    return own !== undefined && !own.isLearner && this.log.unstable.snapshot === undefined
  }

  /** Whether it may campaign. */
  get canStand(): boolean {
    return this.isPromotable && !this.isHeldBack && !this.isRemoved
  }

  /** Whether it is a voter or learner, as far as it knows. */
  get isMember(): boolean {
    return this.progressOf(this.id) !== undefined && !this.isRemoved
  }

  /**
   * Whether it ignores a candidate of this term, because it follows a leader (dissertation 4.2.3)
   * or has promised a lease (6.4.1). A lease counts in the present term, too: the leader that has
   * it may be of an older one.
   */
  refusesElection(term: number): boolean {
    const { checkQuorum, electionTicks } = this.options
    const followsLeader = this.lead !== NOBODY && this.electionElapsed < electionTicks
    return (checkQuorum && followsLeader && term > this.term) || this.hasPromisedAgainst(term)
  }

  /**
   * Whether an election in `term` could break a lease. In term 1 it cannot, so a new group need not
   * wait: the voters of any leader have already voted in term 1, or are past it.
   */
  hasPromisedAgainst(term: number): boolean {
    const { leaseMs, electionTicks } = this.options
    return leaseMs > 0 && term > 1 && this.leaderHeardTicks < electionTicks
  }

  /** Sends a message of the current term. Votes and requests for reads name their own. */
  send(type: MessageType, to: number, fields: Partial<Message> = {}): void {
    const from = fields.from ?? this.id
    const hasNoTerm = type === 'propose' || type === 'membership'
    const namesTerm = isVoteMessage(type) || type === 'readIndex'
    const term = namesTerm ? fields.term : hasNoTerm ? 0 : this.term
    const sent = message(type, to, fields, from, term ?? 0)
    const isPromise =
      type === 'appendResponse' || type === 'voteResponse' || type === 'preVoteResponse'
    if (isPromise) this.afterAppend.push(sent)
    else this.messages.push(sent)
  }

  becomeFollower(term: number, lead: number): void {
    this.#reset(term)
    this.role = 'follower'
    this.lead = lead
  }

  /** Starts an election (paper, 5.2): a new term, and the vote for itself. */
  becomeCandidate(): void {
    this.#reset(this.term + 1)
    this.vote = this.id
    this.role = 'candidate'
  }

  /** Asks whether it would win an election. Keeps its term and vote (dissertation 9.6). */
  becomePreCandidate(): void {
    this.tracker.clearVotes()
    this.lead = NOBODY
    this.role = 'preCandidate'
  }

  becomeLeader(): void {
    this.#reset(this.term)
    this.role = 'leader'
    this.lead = this.id
    const own = this.progressOf(this.id)
    if (own === undefined) throw new Error('a member outside the configuration was elected')
    own.becomeReplicate()
    own.isActive = true
    // An entry that is not applied yet may change the configuration.
    this.pendingChangeIndex = this.log.lastIndex
  }

  #reset(term: number): void {
    if (this.term !== term) {
      this.term = term
      this.vote = NOBODY
    }
    this.lead = NOBODY
    this.electionElapsed = 0
    this.heartbeatElapsed = 0
    const { electionTicks, quickElections, random } = this.options
    const spread = quickElections ? Math.ceil(electionTicks / 2) : electionTicks
    this.electionTimeout = electionTicks + random(spread)
    this.transferee = NOBODY
    this.tracker.forget(this.id, this.log.lastIndex)
    this.pendingChangeIndex = 0
    this.uncommittedBytes = 0
    this.reads.reset()
  }

  #load({ term, vote, commit }: HardState): void {
    // Applied entries are committed, even if the hard state is older.
    this.log.commitTo(Math.max(commit, this.options.applied))
    this.term = term
    this.vote = vote
  }
}
