/** Elections: pre-votes, campaigns and votes (paper, 5.2 and 5.4.1; dissertation 9.6). */
import { allVoters, isVoter } from './configuration.ts'
import { type LogMark, NOBODY, NOOP_KIND } from './entry.ts'
import type { Message } from './message.ts'
import type { Raft } from './raft.ts'
import { appendOwn, broadcastAppend } from './replication.ts'

/**
 * pre: asks whether it would win. transfer: ordered by the leader, so others must not ignore it.
 */
type Campaign = 'pre' | 'election' | 'transfer'

const NO_PAYLOAD = new Uint8Array(0)

/** Campaigns because the election timeout has passed, or the caller asks for it. */
export function campaignNow(raft: Raft): void {
  if (raft.hasPromisedAgainst(raft.term + 1)) return
  stand(raft, raft.options.preVote ? 'pre' : 'election')
}

/** Campaigns because the leader hands over (dissertation 3.10), so without pre-votes. */
export function campaignForTransfer(raft: Raft): void {
  stand(raft, 'transfer')
}

function stand(raft: Raft, campaign: Campaign): void {
  if (raft.role === 'leader' || !raft.canStand) return
  // In an old configuration its majority might not overlap with that of another candidate.
  if (raft.log.hasUnappliedChange(raft.log.committed)) return
  askForVotes(raft, campaign)
}

function askForVotes(raft: Raft, campaign: Campaign): void {
  if (campaign === 'pre') raft.becomePreCandidate()
  else raft.becomeCandidate()
  for (const voter of allVoters(raft.configuration)) {
    // Its own vote counts when it is durable, like any other.
    if (voter === raft.id) {
      const response = campaign === 'pre' ? 'preVoteResponse' : 'voteResponse'
      raft.send(response, voter, { term: termOf(raft, campaign) })
    } else askVoter(raft, voter, campaign)
  }
}

function askVoter(raft: Raft, voter: number, campaign: Campaign): void {
  const { index, term: logTerm } = raft.log.lastMark
  const request = { term: termOf(raft, campaign), index, logTerm }
  const type = campaign === 'pre' ? 'preVote' : 'vote'
  raft.send(type, voter, { ...request, transfer: campaign === 'transfer' })
}

/** The term that is voted on. */
function termOf({ term }: Raft, campaign: Campaign): number {
  return campaign === 'pre' ? term + 1 : term
}

/** RequestVote, receiver's rules (figure 2). Learners vote, too: they may be voters by now. */
export function handleVoteRequest(raft: Raft, { type, from, term, index, logTerm }: Message): void {
  const isPre = type === 'preVote'
  const response = isPre ? 'preVoteResponse' : 'voteResponse'
  const mark = { term: logTerm, index }
  if (isPre && raft.options.quickElections && isRival(raft, from)) {
    if (!givesWay(raft, from, mark)) {
      askVoter(raft, from, 'pre')
      return
    }
    raft.becomeFollower(raft.term, NOBODY)
  }
  const canVote =
    raft.vote === from ||
    (raft.vote === NOBODY && raft.lead === NOBODY) ||
    (isPre && term > raft.term)
  if (!canVote || !isUpToDate(mark, decisiveMark(raft))) {
    raft.send(response, from, { term: raft.term, reject: true })
    return
  }
  // The term of the request: a pre-candidate ignores answers of its present one.
  raft.send(response, from, { term })
  if (!isPre) {
    raft.electionElapsed = 0
    raft.vote = from
  }
}

/**
 * Both ask for pre-votes at the same time. A member that has not won after half an election timeout
 * is no rival any more: its disk may hang, for example, and others must be able to win.
 */
function isRival(raft: Raft, other: number): boolean {
  const { role, canStand, configuration, electionElapsed, options } = raft
  const isNew = electionElapsed < options.electionTicks / 2
  return role === 'preCandidate' && canStand && isNew && isVoter(configuration, other)
}

/**
 * Two rivals would split the votes, so one gives way: the one with the older log, or with equal
 * logs the one with the greater id. The other one asks it again for its vote, which it may have
 * refused while it still followed the leader.
 */
function givesWay({ id, log: { lastMark } }: Raft, rival: number, mark: LogMark): boolean {
  return isUpToDate(mark, lastMark) && (rival < id || !isUpToDate(lastMark, mark))
}

/** Whether a log that ends at `mark` may lead one that ends at `own` (paper, 5.4.1). */
function isUpToDate(mark: LogMark, own: LogMark): boolean {
  return mark.term > own.term || (mark.term === own.term && mark.index >= own.index)
}

/**
 * A candidate's log must reach at least to this entry. That is the last one of this member's log,
 * as in the paper, unless this member has applied its own removal (or has become a learner).
 * Example:
 *
 *   1. Member 1 of three leads. Entry 8 removes it; then it appends entries 9 and 10.
 *   2. Members 1 and 2 have entry 8, so it is committed. Member 1 applies it, and campaigns no
 *      more.
 *   3. Member 3 stops. Member 2 has entry 8, but does not know that it is committed. So it still
 *      needs the vote of member 1, whose log is longer. If member 1 refused, there would be no
 *      leader.
 *
 * So member 1 asks only for its committed entries. Then the candidate has the removal in its log,
 * and entries after that were committed without member 1, by a majority that overlaps with the
 * candidate's. This does not hold if a later change in its log makes member 1 a voter again.
 */
function decisiveMark({ id, log, configuration }: Raft): LogMark {
  const isOut = !isVoter(configuration, id) && configuration.incoming.size > 0
  return isOut && !log.hasUnappliedChange(log.lastIndex) ? log.committedMark : log.lastMark
}

/** Counts a vote for this candidate or against it. */
export function handleVote(raft: Raft, { from, reject }: Message): void {
  const isSplit = reject && raft.role === 'candidate'
  const result = raft.tracker.recordVote(from, !reject)
  if (result === 'lost') raft.becomeFollower(raft.term, NOBODY)
  if (isSplit) standSoon(raft)
  if (result !== 'won') return
  if (raft.role === 'preCandidate') askForVotes(raft, 'election')
  // A candidate may learn that its removal is committed (step.ts), and apply it before it wins.
  else if (raft.progressOf(raft.id) === undefined) raft.becomeFollower(raft.term, NOBODY)
  else lead(raft)
}

/** The connection to the leader has ended. If the leader is not heard again, campaign soon. */
export function leaderLost(raft: Raft): void {
  if (raft.role !== 'follower' || !raft.options.quickElections) return
  raft.lead = NOBODY
  standSoon(raft)
}

/**
 * Shortens the rest of the election timeout to a few random ticks. That is longer than the time
 * between two heartbeats, so a leader that still runs is heard first.
 */
function standSoon(raft: Raft): void {
  const { quickElections, electionTicks, heartbeatTicks, random } = raft.options
  if (!quickElections) return
  const ticks = heartbeatTicks + 1 + random(Math.ceil(electionTicks / 2))
  raft.electionElapsed = Math.max(raft.electionElapsed, raft.electionTimeout - ticks)
}

/** A new leader appends an empty entry, which commits all entries before it (paper, 5.4.2, 8). */
function lead(raft: Raft): void {
  raft.becomeLeader()
  appendOwn(raft, [{ kind: NOOP_KIND, payload: NO_PAYLOAD }])
  broadcastAppend(raft)
}
