/** Leader: how it handles proposals, answers of followers, and ticks. */
import { decodeConfigChange } from '../../codec/raft/config-change.ts'
import { isJoint } from './configuration.ts'
import { CONFIG_KIND, NOBODY, type Proposal, REFUSED_KIND } from './entry.ts'
import { isToldAtOnce, notePatience } from './lazy-commit.ts'
import type { Message } from './message.ts'
import type { Progress } from './progress.ts'
import type { Raft } from './raft.ts'
import { confirmReads } from './read-index.ts'
import {
  abortTransfer,
  advanceCommit,
  appendOwn,
  broadcastAppend,
  broadcastCommit,
  broadcastHeartbeat,
  retryProbe,
  sendAppend,
  sendTimeoutNow,
} from './replication.ts'

export function tickLeader(raft: Raft): void {
  const { electionTicks, heartbeatTicks, checkQuorum } = raft.options
  raft.heartbeatElapsed++
  raft.electionElapsed++
  giveUpSnapshots(raft)
  if (raft.electionElapsed >= electionTicks) {
    raft.electionElapsed = 0
    if (checkQuorum) checkQuorumActive(raft)
    // A transfer fails if it takes longer than an election timeout (dissertation 3.10).
    if (raft.role === 'leader') abortTransfer(raft)
  }
  if (raft.role === 'leader' && raft.heartbeatElapsed >= heartbeatTicks) {
    raft.heartbeatElapsed = 0
    broadcastHeartbeat(raft)
  }
}

/** A snapshot or its answer may be lost. Then the leader must probe the follower again. */
function giveUpSnapshots(raft: Raft): void {
  for (const [id, progress] of raft.tracker.progress) {
    if (progress.state !== 'snapshot') continue
    progress.snapshotAge++
    if (progress.snapshotAge >= raft.options.snapshotTicks) reportSnapshot(raft, id, false)
  }
}

/** A leader that does not reach a quorum steps down (dissertation 6.2). */
function checkQuorumActive(raft: Raft): void {
  if (!raft.tracker.isQuorumActive()) raft.becomeFollower(raft.term, NOBODY)
  for (const [id, progress] of raft.tracker.progress) {
    if (id !== raft.id) progress.isActive = false
  }
}

/** @returns false when the proposals are refused; then none is in the log */
export function propose(raft: Raft, proposals: readonly Proposal[]): boolean {
  if (raft.progressOf(raft.id) === undefined || raft.transferee !== NOBODY) return false
  const pendingBefore = raft.pendingChangeIndex
  if (
    !appendOwn(
      raft,
      proposals.map((proposal, i) => checkedChange(raft, proposal, i)),
    )
  ) {
    raft.pendingChangeIndex = pendingBefore
    return false
  }
  broadcastAppend(raft)
  return true
}

/**
 * Allows one change of the configuration at a time (dissertation 4.1), and in a joint configuration
 * only its end. Any other change becomes an empty entry, which tells its proposer.
 */
function checkedChange(raft: Raft, proposal: Proposal, position: number): Proposal {
  if (proposal.kind !== CONFIG_KIND) return proposal
  const isPending = raft.pendingChangeIndex > raft.log.applied
  const leaves = decodeConfigChange(proposal.payload).changes.length === 0
  const isWrong = isPending || isJoint(raft.configuration) !== leaves
  if (isWrong && !raft.options.skipChangeChecks) {
    return { kind: REFUSED_KIND, payload: new Uint8Array(0) }
  }
  raft.pendingChangeIndex = raft.log.lastIndex + position + 1
  return proposal
}

export function stepLeader(raft: Raft, received: Message): void {
  const { type, from } = received
  const progress = raft.progressOf(from)
  if (progress === undefined) return
  if (type === 'appendResponse') handleAppendResponse(raft, progress, received)
  else if (type === 'heartbeatResponse') handleHeartbeatResponse(raft, progress, received)
  else if (type === 'transferLeader') transferTo(raft, progress, from)
}

function handleAppendResponse(raft: Raft, progress: Progress, received: Message): void {
  progress.isActive = true
  const beginsToWait = notePatience(raft, progress, received)
  if (received.reject) backtrack(raft, progress, received)
  else if (progress.acknowledge(received.index)) feed(raft, progress, received)
  else if (progress.match === received.index && progress.state === 'probe') {
    feed(raft, progress, received)
  } else if (beginsToWait) tellCommit(raft, progress, received.from)
}

/** Sends the follower the commit index, if that is news which it needs now. */
function tellCommit(raft: Raft, progress: Progress, to: number): void {
  const isDue = progress.canLearnCommit(raft.log.committed) && isToldAtOnce(raft, progress)
  if (isDue) sendAppend(raft, to, true)
}

/**
 * The follower's log differs. It has named the last of its entries that the leader's log may have;
 * the leader compares terms, and so skips a whole term per probe (paper, end of 5.3).
 */
function backtrack(raft: Raft, progress: Progress, received: Message): void {
  const { from, index, logTerm, rejectHint } = received
  const hint = logTerm > 0 ? raft.log.lastWithTermAtMost(rejectHint, logTerm).index : rejectHint
  if (!progress.stepBack(index, hint)) return
  if (progress.state === 'replicate') progress.becomeProbe()
  sendAppend(raft, from, true)
}

/** The follower has acknowledged entries: commit, and send it the next ones. */
function feed(raft: Raft, progress: Progress, { from, index }: Message): void {
  if (progress.state === 'replicate') {
    progress.inflights.freeUpTo(index)
  } else if (progress.state === 'probe') {
    progress.becomeReplicate()
  } else if (progress.match + 1 >= raft.log.firstIndex) {
    // The log reaches back far enough, so the follower needs no snapshot.
    progress.becomeReplicate()
  }
  const isOther = from !== raft.id
  if (advanceCommit(raft)) broadcastCommit(raft)
  else if (isOther) tellCommit(raft, progress, from)
  if (!isOther) return
  while (sendAppend(raft, from, false)) {
    // Messages are limited in size, so several may be needed to fill the window.
  }
  const isCaughtUp = progress.match === raft.log.lastIndex
  if (from === raft.transferee && isCaughtUp) sendTimeoutNow(raft, from)
}

function handleHeartbeatResponse(raft: Raft, progress: Progress, received: Message): void {
  progress.isActive = true
  if (!retryProbe(raft, received.from, progress)) {
    progress.flowPaused = false
    // Appends may have been lost. An empty one finds out, also when the window is full.
    if (progress.match < raft.log.lastIndex || progress.state === 'probe') {
      sendAppend(raft, received.from, true)
    }
  }
  raft.reads.answer(received.from, received.round)
  confirmReads(raft)
}

/** Hands over: proposals stop, the target catches up, then campaigns (dissertation 3.10). */
function transferTo(raft: Raft, progress: Progress, target: number): void {
  if (progress.isLearner || raft.transferee === target) return
  abortTransfer(raft)
  if (target === raft.id) return
  raft.electionElapsed = 0
  raft.transferee = target
  // A leader that hands over may be about to close, and then sends no next heartbeat.
  raft.urgentIndex = raft.log.lastIndex
  for (const [id, other] of raft.tracker.progress) if (other.isPatient) tellCommit(raft, other, id)
  if (progress.match === raft.log.lastIndex) sendTimeoutNow(raft, target)
  else sendAppend(raft, target, true)
}

/** Messages to the member were lost, perhaps also appends in flight: probe. */
export function reportUnreachable(raft: Raft, member: number): void {
  const progress = raft.role === 'leader' ? raft.progressOf(member) : undefined
  if (progress?.state === 'replicate') progress.becomeProbe()
}

/** The transport has sent a snapshot, or has failed to: probe, to find out what the member has. */
export function reportSnapshot(raft: Raft, member: number, isSent: boolean): void {
  const progress = raft.role === 'leader' ? raft.progressOf(member) : undefined
  if (progress?.state !== 'snapshot') return
  if (!isSent) progress.pendingSnapshot = 0
  progress.becomeProbe()
  progress.flowPaused = true
}
