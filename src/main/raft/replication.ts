/** Replication: how a leader appends entries, sends them to its followers, and commits them. */
import { type Entry, NOBODY, type Proposal, payloadBytes } from './entry.ts'
import { isToldAtOnce } from './lazy-commit.ts'
import type { Progress } from './progress.ts'
import type { Raft } from './raft.ts'
import { answerRead, confirmReads } from './read-index.ts'

/**
 * Appends to the leader's own log. The leader acknowledges the entries when its disk has them, like
 * a follower (dissertation 10.2.1). @returns false, without effect, when too much is uncommitted
 */
export function appendOwn(raft: Raft, proposals: readonly Proposal[]): boolean {
  const bytes = payloadBytes(proposals)
  const sum = raft.uncommittedBytes + bytes
  // Proposals without payload are always accepted, and so is a large one if it is the only one.
  if (raft.uncommittedBytes > 0 && bytes > 0 && sum > raft.options.uncommittedBytesMax) return false
  raft.uncommittedBytes = sum
  const first = raft.log.lastIndex + 1
  const { term } = raft
  const entries = proposals.map(
    ({ kind, payload }, i): Entry => ({ term, index: first + i, kind, payload }),
  )
  raft.log.append(entries)
  for (const { kind, index } of entries) {
    if (kind !== raft.options.lazyKind) raft.urgentIndex = index
  }
  raft.send('appendResponse', raft.id, { index: raft.log.lastIndex })
  return true
}

/** Sends new entries to all followers, or only the commit index. */
export function broadcastAppend(raft: Raft): void {
  for (const id of raft.tracker.progress.keys()) {
    if (id !== raft.id) sendAppend(raft, id, true)
  }
}

/** As broadcastAppend(), for a new commit index, which not every follower needs now. */
export function broadcastCommit(raft: Raft): void {
  for (const [id, progress] of raft.tracker.progress) {
    if (id !== raft.id) sendAppend(raft, id, isToldAtOnce(raft, progress))
  }
}

/** AppendEntries, or a snapshot if the next entry was cut off. @returns whether it sent any */
export function sendAppend(raft: Raft, to: number, evenIfEmpty: boolean): boolean {
  const progress = raft.progressOf(to)
  if (progress === undefined || progress.isPaused) return false
  const { log } = raft
  const index = progress.next - 1
  const logTerm = log.term(index)
  if (logTerm === undefined) return sendSnapshot(raft, to, progress)
  // With a full window, an empty append finds out whether the appends in it were lost.
  const isThrottled = progress.state === 'replicate' && progress.inflights.isFull
  const entries = isThrottled ? [] : log.entriesFrom(index + 1, raft.options.messageBytesMax)
  if (entries === undefined) return sendSnapshot(raft, to, progress)
  if (entries.length === 0 && !evenIfEmpty) return false
  raft.send('append', to, { index, logTerm, entries, commit: log.committed })
  progress.sentEntries(entries.length, payloadBytes(entries))
  progress.sentCommit(log.committed)
  return true
}

/**
 * Repeats an unanswered probe without its entries. The response to either one ends the wait.
 * @returns false if there is no such probe, or if the log no longer reaches back to it
 */
export function retryProbe(raft: Raft, to: number, { state, flowPaused, next }: Progress): boolean {
  if (!raft.options.emptyRetries || state !== 'probe' || !flowPaused) return false
  const logTerm = raft.log.term(next - 1)
  if (logTerm === undefined) return false
  raft.send('append', to, { index: next - 1, logTerm, commit: raft.log.committed })
  return true
}

/** Sends a snapshot, unless the member is silent: it would get one after the other. */
function sendSnapshot(raft: Raft, to: number, progress: Progress): boolean {
  if (!progress.isActive) return false
  const snapshot = raft.log.snapshot()
  if (snapshot === undefined) return false
  progress.becomeSnapshot(snapshot.index)
  raft.send('snapshot', to, { snapshot })
  return true
}

/** Sends a round of heartbeats (reads.ts). */
export function broadcastHeartbeat(raft: Raft): void {
  const round = raft.reads.startRound(raft.id)
  for (const [id, progress] of raft.tracker.progress) {
    if (id === raft.id) continue
    // A follower must not commit entries that it may not have.
    const commit = Math.min(progress.match, raft.log.committed)
    raft.send('heartbeat', id, { commit, round })
    progress.sentCommit(commit)
  }
  confirmReads(raft)
}

/** Commits what a quorum has. @returns whether the commit index has moved */
export function advanceCommit(raft: Raft): boolean {
  if (!raft.log.commitOwnTerm(raft.tracker.committed(), raft.term)) return false
  for (const { context, from } of raft.reads.takeEarly()) answerRead(raft, context, from)
  return true
}

/** Tells the target of a transfer to campaign at once (dissertation 3.10). That ends the lease. */
export function sendTimeoutNow(raft: Raft, to: number): void {
  raft.reads.forfeitLease()
  raft.send('timeoutNow', to)
}

export function abortTransfer(raft: Raft): void {
  raft.transferee = NOBODY
}
