/**
 * A write to a shard that this node leads, from its admission to its acknowledgement. The five
 * stages are the methods below, in their order. All run on the main thread.
 *
 *  1. admit()        The write goes on at once, or waits for room (waiting-writes.ts: at most
 *                    64 MiB, for `waitMs`). Without a tenure that takes writes it is refused, and
 *                    the caller's node sends it to the next leader.
 *  2. send()         It goes into the ring of the shard's worker, if all queues behind have room;
 *                    else it is OVERLOADED. The worker checks it, puts its rows into the memtable,
 *                    above the visible sequence, and answers with these rows as a batch
 *                    (workers/lsm/shard.ts).
 *  3. join()         ShardThreads.handleResponses() calls it for each batch, and then propose().
 *                    The batches of a turn become one entry of at most 64 KiB. If the tenure has
 *                    ended, the write is refused, and the worker is rebuilt without its rows.
 *  4. propose()      The entry goes to RaftNode, whose runTurn() writes the entries of all shards
 *                    to disk with one sync. At most 16 MiB of a shard wait for their commit.
 *  5. acknowledge()  Replica (replication/replica.ts) calls it when a majority has the entry. The
 *                    rows become visible and the caller is answered; later if flushes are behind
 *                    (write-throttle.ts). This may come after the tenure has ended. If no leader
 *                    tells the entry's fate, the write is INDETERMINATE.
 *
 * A write that changes nothing has no batch: answerUnchanged() takes the place of stages 3 and 4.
 *
 * While `takesAtOnce` is true, attached threads send their writes to the worker themselves
 * (attached/lane.ts), and get its answers. Then only joinAttached() and stages 4 and 5 run here,
 * once for many writes.
 */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import { TP_BYTES } from '../../codec/keys.ts'
import {
  joinBatch,
  readBatchHeader,
  setBatchSequence,
  setBatchShard,
} from '../../codec/row-batch.ts'
import { copyOfWritten } from '../../codec/slabs.ts'
import { uuidBytes } from '../../codec/uuid.ts'
import { completeHead, isHead } from '../../shared/threads/batch-heads.ts'
import {
  getAnswer,
  JOINED_ALIGNMENT,
  JOINED_BYTES_MAX,
  KEEPS_ORDER,
  REQUEST,
} from '../../shared/threads/messages.ts'
import { writeArgumentsAt } from '../../shared/writes/write-kinds.ts'
import { ENTRY_KIND } from '../log/replicated-log.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import { Call } from '../threads/calls.ts'
import { notConfirmed, notLeading } from './not-leading.ts'
import {
  LOG_IS_FULL,
  overloaded,
  RETRY_AFTER_MS,
  WAITING_BYTES_MAX,
  WAITING_MAX,
} from './overloaded.ts'
import type { ShardOwner, ShardState } from './shard-state.ts'
import type { Tenure } from './tenure.ts'
import { DELAY_MAX_MS, L0_STOP_TABLES } from './write-throttle.ts'

/** A batch that the worker has joined to this size is an entry as it is, which saves a copy. */
const OWN_ENTRY_BYTES_MIN = 2048
/** A memtable has room for this many entries: all rows of an entry must be in one memtable. */
const ENTRIES_A_MEMTABLE = 32
/**
 * A waiting write is sent when memtables have four times its size free: rows take more room there,
 * and the worker may just have frozen one.
 */
const MEMTABLE_SHARE = 4
/** Milliseconds that OVERLOADED tells the caller to wait. */
const COMPACTION_RETRY_AFTER_MS = 250
const DISK_FULL_RETRY_AFTER_MS = 1000

/** Stands for the callers of attached threads, who watch the visible sequence themselves. */
const ATTACHED = new Call(nothing, nothing, nothing, false)

function nothing(): void {}

export class Commit {
  /** Bytes of the batches that this node has proposed since it opened. */
  proposedBytes = 0
  readonly #shard: ShardState
  readonly #uuid: Uint8Array
  readonly #due: Set<Commit>
  /** Bytes of writes that the worker has not answered. */
  #askedBytes = 0
  /** The next entry, and the sequences of its first and last batch. */
  readonly #joined = new ByteWriter(4096)
  #joinedFirst = 0
  #joinedLast = 0
  readonly #joinedBytesMax: number

  /** @param due shared by all shards: those that have something for the log in this turn */
  constructor(shard: ShardState, due: Set<Commit>) {
    this.#shard = shard
    this.#due = due
    this.#uuid = uuidBytes(shard.uuid)
    this.#joinedBytesMax = Math.min(JOINED_BYTES_MAX, shard.memtables.bytesMax / ENTRIES_A_MEMTABLE)
  }

  /** admit() with a promise. @param waitMs how long it may wait for room; 0: not at all */
  write<T>(
    write: Uint8Array,
    decode: (reader: ByteReader) => T,
    waitMs = 0,
    limits?: CallLimits,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const call = new Call(resolve, reject, decode, true)
      call.waitMs = waitMs
      limits?.add(call)
      this.admit(call, write)
    })
  }

  /**
   * Stage 1.
   * @param write as encodeWrite() made it
   * @throws when the write is not taken; else `call` is settled later
   */
  admit(call: Call, write: Uint8Array): void {
    const { tenure, acknowledgements, number } = this.#shard
    this.#shard.expectAlive()
    if (tenure?.takesWrites !== true) throw notLeading(number)
    if (call.waitMs === 0 && tenure.waiting.isEmpty) this.send(tenure, call, write)
    else {
      tenure.waiting.take(call, write)
      this.#shard.sharing?.updateGate()
    }
    acknowledgements.admitted(call, write)
  }

  /** Stage 2. @throws OVERLOADED when there is no room; the node's failure */
  send(tenure: Tenure, call: Call, write: Uint8Array): void {
    const { link, number, generation } = this.#shard
    this.#shard.expectAlive()
    link.admit()
    const refusal = this.#lackOfRoom()
    if (refusal !== undefined) throw refusal
    if (call.waitMs > 0) this.#expectMemory(write.length)
    call.tenure = tenure
    call.generation = generation
    call.write = write
    call.isSent = true
    link.begin(REQUEST.write | (call.keepsOrder ? KEEPS_ORDER : 0), number, call)
    link.send(call, write)
    this.#askedBytes += call.requestBytes
  }

  /** Stage 3. @param reader the worker's response: sequence, the caller's answer, the batch */
  join(call: Call, reader: ByteReader): void {
    const { acknowledgements, number } = this.#shard
    const { tenure } = call
    const sequence = reader.varint()
    this.#askedBytes -= call.requestBytes
    if (!this.#isCurrent(tenure)) {
      this.#dropBatch([call], call.generation)
      return
    }
    if (sequence !== ++tenure.sequence) {
      // The node fails, and then answers all writes that wait for a commit.
      acknowledgements.proposed(sequence, call, undefined, 0)
      throw new Error(`shard ${number}: batch ${sequence} came in place of ${tenure.sequence}`)
    }
    const outcome = takeOutcome(call, reader)
    // The worker sends no rows back that the request has.
    const isAnswered = reader.remaining > 0 && !isHead(reader)
    const batch = isAnswered ? reader.raw(reader.remaining) : sentBatch(call, reader)
    call.write = undefined
    this.#add(batch, sequence, sequence, isAnswered, batch.length > this.#joinedBytesMax)
    acknowledgements.proposed(sequence, call, outcome, batch.length)
  }

  /**
   * Stage 3 for calls that share one batch: all of them are proposed, or none.
   * @param reader the worker's response: sequence, the calls with their answers, the batch
   */
  joinShared(reader: ByteReader): void {
    const { acknowledgements, link, number } = this.#shard
    const sequence = reader.varint()
    const answers = Array.from({ length: reader.varint() }, () => {
      const call = link.take(reader.varint())
      this.#askedBytes -= call.requestBytes
      call.write = undefined
      return { call, outcome: takeOutcome(call, reader) }
    })
    // The calls are in the order of their sending: if the first is of this tenure, all are.
    const { tenure, generation } = answers[0].call
    if (!this.#isCurrent(tenure)) {
      const calls = answers.map(({ call }) => call)
      this.#dropBatch(calls, generation)
      return
    }
    const batch = reader.raw(reader.remaining)
    const share = Math.ceil(batch.length / answers.length)
    for (const one of answers) acknowledgements.proposed(sequence, one.call, one.outcome, share)
    if (sequence !== ++tenure.sequence) {
      throw new Error(`shard ${number}: batch ${sequence} came in place of ${tenure.sequence}`)
    }
    this.#add(batch, sequence, sequence, true, batch.length > this.#joinedBytesMax)
  }

  /** Stage 3 for attached threads. @param reader gate, generation, and the batch of their writes */
  joinAttached(reader: ByteReader): void {
    const { acknowledgements, sharing, number, generation } = this.#shard
    const gate = reader.varint()
    // A rebuild has dropped these rows already.
    if (reader.varint() !== generation) return
    const tenure = sharing?.tenureOf(gate)
    if (!this.#isCurrent(tenure)) {
      this.#dropBatch([], generation)
      return
    }
    reader.need(-reader.position & (JOINED_ALIGNMENT - 1))
    const batch = reader.bytes.subarray(reader.position, reader.end)
    const { first, last } = readBatchHeader(reader)
    if (first !== tenure.sequence + 1) {
      throw new Error(`shard ${number}: batch ${first} came in place of ${tenure.sequence + 1}`)
    }
    tenure.sequence = last
    this.#add(batch, first, last, true, batch.length >= OWN_ENTRY_BYTES_MIN)
    acknowledgements.proposed(last, ATTACHED, undefined, batch.length)
    sharing?.updateGate()
  }

  /** A batch is proposed only in the tenure that has admitted its writes. */
  #isCurrent(tenure: object | undefined): tenure is Tenure {
    return tenure !== undefined && tenure === this.#shard.tenure
  }

  /** Rejects the calls of a batch whose tenure has ended, and removes its rows from the worker. */
  #dropBatch(calls: readonly Call[], sentInGeneration: number): void {
    const { acknowledgements, owner, number, generation } = this.#shard
    for (const call of calls) acknowledgements.release(call, notLeading(number))
    // A rebuild since the writes were sent has dropped their rows already.
    if (sentInGeneration === generation) owner.onLostRows()
  }

  /** Puts the writes [first, last] into the next entry, or into one of their own. */
  #add(batch: Uint8Array, first: number, last: number, isBorrowed: boolean, isOwn: boolean): void {
    if (isOwn || this.#joined.length + batch.length > this.#joinedBytesMax) this.#proposeJoined()
    if (this.#joined.length === 0) {
      this.#joinedFirst = first
      this.#due.add(this)
    }
    this.#joinedLast = last
    if (isOwn) this.#proposeBatch(isBorrowed ? batch.slice() : batch)
    else joinBatch(this.#joined, batch)
    this.#shard.memtables.wrote()
  }

  /** Stage 4, for all shards at once, when the workers' responses of a turn are handled. */
  static propose(due: Set<Commit>): void {
    let log: ShardOwner['node'] | undefined
    for (const commit of due) {
      commit.#proposeJoined()
      log = commit.#shard.owner.node
    }
    due.clear()
    log?.runTurn()
  }

  /** Stage 5. @param sequence the last one in the committed entry at `index` */
  acknowledge(index: number, sequence: number): void {
    const proposed = this.#shard.batches.takeCommitted(index)
    if (proposed !== sequence) {
      const entry = `entry ${index} of shard ${this.#shard.number}`
      throw new Error(`${entry} ends at sequence ${sequence}, but was proposed with ${proposed}`)
    }
    this.#shard.makeVisible(sequence)
  }

  /**
   * Answers a write that has changed nothing, such as a refusal. It has no commit, which would fail
   * at a deposed leader. So this node asks whether it still leads: another leader may have taken
   * writes that change the answer.
   */
  answerUnchanged(call: Call, reader: ByteReader): void {
    const shard = this.#shard
    const sequence = reader.varint()
    this.#askedBytes -= call.requestBytes
    if (call.generation !== shard.generation) {
      shard.acknowledgements.release(call, notLeading(shard.number))
      return
    }
    const outcome = getAnswer(reader, call.decode)
    const answer = (): void =>
      shard.acknowledgements.answered(sequence, call, outcome, shard.visibleSequence)
    const refuse = (): void => shard.acknowledgements.release(call, notConfirmed(shard.number))
    const confirmed = shard.owner.confirmLeading()
    if (confirmed === undefined) answer()
    else confirmed.then(() => (call.tenure === shard.tenure ? answer() : refuse()), refuse)
  }

  /** Ends the memtables of all nodes at a sequence. @returns the index of that entry */
  proposeFreeze(lastSequence: number): number {
    const { batches, owner, number } = this.#shard
    // All rows of an entry must be in one memtable, because a manifest covers whole entries.
    this.#proposeJoined()
    const payload = new ByteWriter(8).u64(lastSequence).view()
    batches.proposedIndex = owner.node.propose(number, ENTRY_KIND.freeze, payload)
    this.#due.add(this)
    return batches.proposedIndex
  }

  /**
   * Refuses the writes of ended tenures that the worker has not answered, so that the next leader
   * gets them although the worker hangs. join() would refuse them too.
   */
  recall(): void {
    const { link, acknowledgements, number } = this.#shard
    for (const call of link.calls.all()) {
      const tenure = call.tenure as Tenure | undefined
      if (tenure?.shard !== number || !tenure.hasEnded || call.write === undefined) continue
      const standIn = new Call(nothing, nothing, call.decode, true)
      standIn.tenure = tenure
      standIn.generation = call.generation
      link.calls.replace(call, standIn)
      acknowledgements.underWay.add(standIn, call.write)
      acknowledgements.release(call, notLeading(number))
    }
  }

  /** The worker is rebuilt: rows that were not proposed are lost. */
  reset(): void {
    this.#joined.reset()
  }

  #proposeJoined(): void {
    if (this.#joined.length === 0) return
    this.#proposeBatch(copyOfWritten(this.#joined))
    this.#joined.reset()
  }

  /** @param batch the log owns it from now on */
  #proposeBatch(batch: Uint8Array): void {
    const { batches, owner, number } = this.#shard
    setBatchShard(batch, this.#uuid)
    setBatchSequence(batch, this.#joinedFirst)
    batches.proposed(owner.node.propose(number, ENTRY_KIND.rows, batch), this.#joinedLast)
    this.proposedBytes += batch.length
  }

  /** Whether a write would be sent on now, and acknowledged as soon as it is committed. */
  get takesAtOnce(): boolean {
    const { tenure, acknowledgements } = this.#shard
    if (tenure?.takesWrites !== true || !tenure.waiting.isEmpty) return false
    return !acknowledgements.throttle.isSlowing && this.#lackOfRoom() === undefined
  }

  #lackOfRoom(): MetastoreError | undefined {
    const { owner, acknowledgements, openTables, number } = this.#shard
    if (owner.node.isFull) return overloaded(number, LOG_IS_FULL, DISK_FULL_RETRY_AFTER_MS)
    if (owner.node.isQuorumFull(number)) {
      return overloaded(number, 'the disks of too many voters are full', DISK_FULL_RETRY_AFTER_MS)
    }
    const { unacknowledgedBytes, waitingCount, throttle } = acknowledgements
    const bytes = this.#askedBytes + unacknowledgedBytes
    if (bytes >= WAITING_BYTES_MAX) {
      const reason = `${bytes} bytes wait for their worker or their commit`
      return overloaded(number, reason, RETRY_AFTER_MS)
    }
    if (waitingCount >= WAITING_MAX) {
      return overloaded(number, `${waitingCount} responses wait for a commit`, RETRY_AFTER_MS)
    }
    const tables = openTables.level0.length
    if (tables >= L0_STOP_TABLES) {
      const reason = `${tables} tables wait for their compaction`
      return overloaded(number, reason, COMPACTION_RETRY_AFTER_MS)
    }
    const delayMs = Math.ceil(throttle.delayMs)
    if (delayMs > DELAY_MAX_MS) {
      return overloaded(number, 'flushes or compactions are behind', delayMs - DELAY_MAX_MS)
    }
    return undefined
  }

  /**
   * The worker refuses a write when its memtable is full and there is no other. A write that waits
   * for room would lose its place. So it is sent only when the memtables have room for it and for
   * all that is under way.
   */
  #expectMemory(sizeBytes: number): void {
    const { freeBytes, bytesMax } = this.#shard.memtables
    const underWay = this.#askedBytes + this.#shard.acknowledgements.unacknowledgedBytes
    if (MEMTABLE_SHARE * (underWay + sizeBytes) <= freeBytes) return
    if (underWay === 0 && freeBytes >= bytesMax) return
    throw overloaded(this.#shard.number, 'memtables wait for the bucket', COMPACTION_RETRY_AFTER_MS)
  }
}

/** Reads a call's answer, which the response has as a blob. */
function takeOutcome(call: Call, response: ByteReader): unknown {
  const end = response.varint() + response.position
  const answer = new ByteReader(response.bytes, 'answer', response.position, end)
  response.position = end
  return getAnswer(answer, call.decode)
}

/**
 * The batch in a request that writes records. The log may keep this memory: such a write has no
 * request id, so it is never sent again once it was proposed.
 */
function sentBatch({ write }: Call, response: ByteReader): Uint8Array {
  if (write === undefined) throw new Error('the worker has proposed a write whose request is gone')
  if (response.remaining > 0) return completeHead(response, write)
  return write.subarray(writeArgumentsAt(write) + TP_BYTES)
}
