/** Followers and candidates: how they handle messages, above all those of a leader. */
import { campaignForTransfer, handleVote } from './election.ts'
import { NOBODY, type Snapshot } from './entry.ts'
import { commitForRead, patienceOf } from './lazy-commit.ts'
import { restoredMembership } from './membership.ts'
import type { Message } from './message.ts'
import type { Raft } from './raft.ts'
import { adoptMembership } from './reconfiguration.ts'
import { Tracker } from './tracker.ts'

/** Passes proposals on to the leader, if that is on. @returns false when they are refused */
export function forwardProposal(raft: Raft, received: Message): boolean {
  const { forwardProposals } = raft.options
  if (raft.role !== 'follower' || raft.lead === NOBODY || !forwardProposals) return false
  raft.send('propose', raft.lead, received)
  return true
}

export function stepFollower(raft: Raft, received: Message): void {
  const { type, context, index } = received
  if (isFromLeader(received)) followLeader(raft, received)
  else if (type === 'timeoutNow') campaignForTransfer(raft)
  else if (type === 'readIndexResponse') {
    commitForRead(raft, received)
    raft.reads.release(context, index)
  } else if (raft.lead !== NOBODY && type === 'transferLeader') {
    raft.send(type, raft.lead, received)
  }
}

export function stepCandidate(raft: Raft, received: Message): void {
  const awaited = raft.role === 'preCandidate' ? 'preVoteResponse' : 'voteResponse'
  if (isFromLeader(received)) {
    // The message is of this term, so another candidate has won (paper, 5.2).
    raft.becomeFollower(received.term, received.from)
    followLeader(raft, received)
  } else if (received.type === awaited) {
    handleVote(raft, received)
  }
}

export function isFromLeader({ type }: Message): boolean {
  return type === 'append' || type === 'heartbeat' || type === 'snapshot'
}

function followLeader(raft: Raft, received: Message): void {
  raft.electionElapsed = 0
  raft.leaderHeardTicks = 0
  raft.isRemoved = false
  raft.lead = received.from
  if (received.type === 'append') handleAppend(raft, received)
  else if (received.type === 'heartbeat') handleHeartbeat(raft, received)
  else if (received.snapshot !== undefined) handleSnapshot(raft, received.from, received.snapshot)
}

/** AppendEntries (figure 2). A refusal names the entry to try next (paper, end of 5.3). */
function handleAppend(raft: Raft, received: Message): void {
  const { from, index, logTerm, entries, commit } = received
  const { log } = raft
  // A late message. All logs agree up to the commit index, so acknowledge that.
  if (index < log.committed) {
    raft.send('appendResponse', from, { index: log.committed })
    return
  }
  const last = log.appendAfter({ term: logTerm, index }, entries, commit)
  if (last !== undefined) {
    raft.send('appendResponse', from, { index: last, context: patienceOf(raft) })
    return
  }
  const hint = log.lastWithTermAtMost(Math.min(index, log.lastIndex), logTerm)
  const refusal = { index, reject: true, rejectHint: hint.index, logTerm: hint.term }
  raft.send('appendResponse', from, refusal)
}

function handleHeartbeat(raft: Raft, { from, commit, round }: Message): void {
  raft.log.commitTo(commit)
  raft.send('heartbeatResponse', from, { round })
}

/** InstallSnapshot (figure 13). */
function handleSnapshot(raft: Raft, from: number, snapshot: Snapshot): void {
  const isTaken = restore(raft, snapshot)
  raft.send('appendResponse', from, { index: isTaken ? raft.log.lastIndex : raft.log.committed })
}

/**
 * Takes the snapshot in place of the log, even if its configuration lacks this member: a later
 * entry may add it. @returns false when the log already has everything in the snapshot
 */
function restore(raft: Raft, snapshot: Snapshot): boolean {
  const { index, term, configuration } = snapshot
  if (index <= raft.log.committed) return false
  // Entries after the snapshot stay (figure 13, rule 6).
  if (raft.log.has({ index, term })) {
    raft.log.commitTo(index)
    return false
  }
  raft.log.restore(snapshot)
  raft.tracker = new Tracker(raft.options)
  raft.configurationIndex = index
  adoptMembership(raft, restoredMembership(configuration))
  return true
}
