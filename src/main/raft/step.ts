/** Step: takes in a tick or a message, whose term counts first (figure 2, all servers). */
import { campaignNow, handleVoteRequest } from './election.ts'
import { NOBODY, payloadBytes } from './entry.ts'
import { forwardProposal, isFromLeader, stepCandidate, stepFollower } from './follower.ts'
import { forwardRead } from './follower-reads.ts'
import { propose, stepLeader, tickLeader } from './leader.ts'
import { isResponse, type Message } from './message.ts'
import type { Raft } from './raft.ts'
import { handleReadRequest } from './read-index.ts'
import { applied } from './reconfiguration.ts'

/**
 * 'dropped': the proposal was refused. 'unknownMember': an answer from a node outside the
 * configuration was ignored. All other messages are 'done', also late ones without effect.
 */
export type StepResult = 'done' | 'dropped' | 'unknownMember'

export function tick(raft: Raft, nowMs: number): void {
  raft.reads.nowMs = nowMs
  raft.leaderHeardTicks++
  if (raft.leaderHeardTicks % raft.options.electionTicks === 0) askWhetherRemoved(raft)
  if (raft.role === 'leader') {
    tickLeader(raft)
    return
  }
  raft.electionElapsed++
  const isDue = raft.electionElapsed >= raft.electionTimeout
  if (isDue && raft.canStand && !raft.hasPromisedAgainst(raft.term + 1)) {
    raft.electionElapsed = 0
    campaignNow(raft)
  }
}

export function step(raft: Raft, received: Message, nowMs: number): StepResult {
  const { type, from, term, transfer } = received
  if (isResponse(type) && raft.progressOf(from) === undefined) return 'unknownMember'
  if (type === 'propose') return stepProposal(raft, received) ? 'done' : 'dropped'
  if (type === 'applied') {
    handleApplied(raft, received)
    return 'done'
  }
  if (type === 'membership') {
    handleMembership(raft, received)
    return 'done'
  }
  if (type === 'readIndex') {
    // Its term is only evidence for the read (follower-reads.ts), and changes no role.
    if (raft.role === 'leader') handleReadRequest(raft, received, nowMs)
    else if (raft.lead !== NOBODY) forwardRead(raft, received)
    return 'done'
  }
  const isElection = type === 'vote' || type === 'preVote'
  if (isElection && !transfer && raft.refusesElection(term)) return 'done'
  if (term > raft.term) enterTerm(raft, received)
  if (term < raft.term) handleOld(raft, received)
  else handleCurrent(raft, received)
  return 'done'
}

export function stepProposal(raft: Raft, received: Message): boolean {
  if (raft.role === 'leader') return propose(raft, received.entries)
  return forwardProposal(raft, received)
}

/** A message of a newer term makes this member a follower (paper, 5.1). */
function enterTerm(raft: Raft, received: Message): void {
  const { type, term, from, reject } = received
  // Pre-votes name a term that nobody is in yet (dissertation 9.6).
  if (type === 'preVote' || (type === 'preVoteResponse' && !reject)) return
  raft.becomeFollower(term, isFromLeader(received) ? from : NOBODY)
}

/** Answers a message of an older term only where the sender must learn of the newer one. */
function handleOld(raft: Raft, received: Message): void {
  const { type, from } = received
  const { checkQuorum, preVote } = raft.options
  const isSilent = checkQuorum || preVote || !raft.isPromotable
  if (isSilent && (type === 'heartbeat' || type === 'append')) {
    // The old leader must step down. In the paper this member would depose it by campaigning, but
    // with these options the others do not answer it, and a learner never campaigns.
    raft.send('appendResponse', from)
  } else if (type === 'preVote') {
    raft.send('preVoteResponse', from, { term: raft.term, reject: true })
  } else if (type === 'appended' && received.snapshot !== undefined) {
    // Unlike entries (ready.ts), a snapshot is not replaced by another one of the same index.
    snapshotInstalled(raft, received.snapshot.index)
  }
}

function handleCurrent(raft: Raft, received: Message): void {
  const { type } = received
  if (type === 'vote' || type === 'preVote') handleVoteRequest(raft, received)
  else if (type === 'appended') handleAppended(raft, received)
  else if (raft.role === 'leader') stepLeader(raft, received)
  else if (raft.role === 'follower') stepFollower(raft, received)
  else stepCandidate(raft, received)
}

/** The append side reports that the log is durable up to this entry. */
function handleAppended(raft: Raft, { index, logTerm, snapshot }: Message): void {
  if (index > 0) raft.log.unstable.written({ index, term: logTerm })
  if (snapshot !== undefined) snapshotInstalled(raft, snapshot.index)
}

function snapshotInstalled(raft: Raft, index: number): void {
  raft.log.unstable.snapshotWritten(index)
  applied(raft, index, 0)
}

/** The apply side reports applied entries. */
function handleApplied(raft: Raft, { entries }: Message): void {
  if (entries.length === 0) return
  applied(raft, entries[entries.length - 1].index, raft.log.bytesOf(entries))
  raft.uncommittedBytes = Math.max(0, raft.uncommittedBytes - payloadBytes(entries))
}

// -------------------------------------------------------------- removed members

/**
 * How a member learns that it was removed while it was down or cut off (src/main/raft/README.md,
 * Removed members). The leader does not write to it any more, so it asks once per election timeout
 * without a leader. It asks all nodes of the cluster, since all members it knows may be replaced.
 * The question names the last entry that it knows to be committed.
 */
function askWhetherRemoved(raft: Raft): void {
  if (raft.role === 'leader' || !raft.isMember) return
  const { committed: index } = raft.log
  const logTerm = raft.log.term(index) ?? 0
  for (const node of raft.options.others()) raft.send('membership', node, { index, logTerm })
}

function handleMembership(raft: Raft, received: Message): void {
  if (received.reject) {
    learnOfRemoval(raft, received)
    return
  }
  answerMembership(raft, received.from)
  learnOfCommit(raft, received)
}

/**
 * Commits up to the entry that the other node knows to be committed, if this node's log has it. It
 * may add this node. For example, node 1 has the longest log of the voters 1 and 3, and has started
 * again: it knows only a commit from before it was added, so it does not campaign, and refuses its
 * vote to node 3. From node 3's question it learns that it is a voter.
 */
function learnOfCommit(raft: Raft, { index, logTerm }: Message): void {
  if (raft.role === 'leader' || index <= raft.log.committed) return
  if (raft.log.has({ index, term: logTerm })) raft.log.commitTo(index)
}

/** Answers only if `node` is not in the configuration, with the last entry applied here. */
function answerMembership(raft: Raft, node: number): void {
  const { applied: index } = raft.log
  const logTerm = raft.log.term(index)
  const isKnown = raft.tracker.progress.size === 0 || raft.progressOf(node) !== undefined
  if (isKnown || logTerm === undefined) return
  raft.send('membership', node, { index, logTerm, reject: true })
}

/**
 * This node was not a member as of the committed entry at `index`. A later entry may have added it
 * again. If this node's log has the entry, it commits the log up to there, and learns the rest when
 * it applies that. If not, it cannot win an election anyway, so it counts as removed until it hears
 * a leader: leaders write to members only.
 */
function learnOfRemoval(raft: Raft, { index, logTerm }: Message): void {
  if (raft.role === 'leader' || index <= raft.log.committed) return
  if (raft.log.has({ index, term: logTerm })) raft.log.commitTo(index)
  else raft.isRemoved = true
  raft.becomeFollower(raft.term, NOBODY)
}
