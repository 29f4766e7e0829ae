/** ReadIndex: finds the index that a read must see (dissertation 6.4). reads.ts keeps the reads. */
import { NOBODY } from './entry.ts'
import { askLeader, isLeadershipProven } from './follower-reads.ts'
import type { Message } from './message.ts'
import type { Raft } from './raft.ts'

/**
 * Begins a read of this member. A ready will have it with its index, or as dropped when the leader
 * changes. If a message is lost there is no answer, so the caller needs a deadline.
 * @returns false when no leader is known
 */
export function requestRead(raft: Raft, context: number, nowMs: number): boolean {
  raft.reads.nowMs = nowMs
  if (raft.role !== 'leader') {
    if (raft.lead === NOBODY) return false
    raft.reads.counts.confirmations++
    askLeader(raft, context)
    return true
  }
  // The lease must hold at the time that the caller has just read from its clock.
  if (knowsCommit(raft) && raft.reads.hasLease(nowMs)) {
    raft.reads.release(context, raft.log.committed)
  } else {
    raft.reads.counts.confirmations++
    answerRead(raft, context, NOBODY)
  }
  return true
}

/** The commit index, if this member leads with a lease: then no other leader can commit more. */
export function leasedCommit(raft: Raft, nowMs: number): number | undefined {
  const isSure = raft.role === 'leader' && knowsCommit(raft) && raft.reads.hasLease(nowMs)
  return isSure ? raft.log.committed : undefined
}

/** At the leader: responds to another member at once if it can (follower-reads.ts). */
export function handleReadRequest(raft: Raft, request: Message, nowMs: number): void {
  const { context, from } = request
  if (knowsCommit(raft) && isLeadershipProven(raft, request, nowMs)) {
    raft.send('readIndexResponse', from, { context, index: raft.log.committed })
  } else {
    answerRead(raft, context, from)
  }
}

/** At the leader: lets a read of member `from` (NOBODY: of this one) wait for a round. */
export function answerRead(raft: Raft, context: number, from: number): void {
  if (knowsCommit(raft)) raft.reads.waitForRound(context, from, raft.log.committed)
  else raft.reads.waitForCommit(context, from)
}

/** Releases the reads whose round a quorum has answered. */
export function confirmReads(raft: Raft): void {
  const { reads } = raft
  const round = raft.tracker.acknowledged(member => reads.answeredBy(member))
  if (!Number.isFinite(round)) return
  for (const { context, from, index } of reads.confirm(round)) {
    if (from === NOBODY) reads.release(context, index)
    else raft.send('readIndexResponse', from, { context, index })
  }
}

/** A leader knows the commit index when an entry of its own term is committed (6.4, step 1). */
function knowsCommit(raft: Raft): boolean {
  return raft.log.term(raft.log.committed) === raft.term
}
