/**
 * Lazy commits (option `lazyKind`): the commit index travels with the next append or heartbeat, and
 * not in an append of its own. That halves the messages of a lone commit.
 *
 * Invariants:
 * 1. The leader is lazy only toward a follower whose last acknowledgement said PATIENT. A member
 *    without the option never says so, and a leader without it does not look.
 * 2. A follower that begins to wait for commits says so at once, if it may have missed one.
 * 3. Entries of other kinds than `lazyKind` are told at once. The first entry of a leader is one.
 *    So are all entries before a transfer.
 * 4. A follower's read waits for no heartbeat: the index of the read is a commit index.
 */
import { PATIENT } from '../../codec/raft/raft-messages.ts'
import { NOBODY } from './entry.ts'
import type { Message } from './message.ts'
import type { Progress } from './progress.ts'
import type { Raft } from './raft.ts'

/** The `context` of a follower's acknowledgement. */
export function patienceOf(raft: Raft): number {
  return raft.options.lazyKind !== undefined && !raft.awaitsCommits ? PATIENT : 0
}

/** Invariant 2. To acknowledge the commit index is always right: all logs agree up to there. */
export function awaitCommits(raft: Raft, isAwaited: boolean): void {
  const wasPatient = patienceOf(raft) === PATIENT
  raft.awaitsCommits = isAwaited
  if (!isAwaited || !wasPatient || raft.role !== 'follower' || raft.lead === NOBODY) return
  const { committed, lastIndex } = raft.log
  if (committed < lastIndex) raft.send('appendResponse', raft.lead, { index: committed })
}

/** At the leader. @returns whether the follower was patient, and is not any more */
export function notePatience(raft: Raft, progress: Progress, { context }: Message): boolean {
  const wasPatient = progress.isPatient
  progress.isPatient = raft.options.lazyKind !== undefined && context === PATIENT
  return wasPatient && !progress.isPatient
}

/** Whether a new commit index is worth a message of its own to the follower. */
export function isToldAtOnce(raft: Raft, progress: Progress): boolean {
  return !progress.isPatient || !progress.wasSentCommit(raft.urgentIndex)
}

/**
 * Invariant 4. A leader names only an entry of its own term for a read. If the follower lacks it,
 * the append that brings it has the commit index too.
 */
export function commitForRead(raft: Raft, { index, term }: Message): void {
  if (raft.options.lazyKind !== undefined && raft.log.has({ index, term })) raft.log.commitTo(index)
}
