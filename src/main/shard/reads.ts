/**
 * Reads of a shard's replica on this node, for the main thread: there when memory has all that they
 * need and they are short (reads-here.ts), else on the worker. There a read goes behind the writes
 * that were called before it, also those that wait for their turn (waiting-writes.ts). If none of
 * them can change its result, it reads the committed state instead, and waits for no commit.
 */

import { ByteReader, type ByteWriter } from '../../codec/bytes.ts'
import { clock } from '../../shared/clock.ts'
import {
  type ArgumentsOf,
  decodeRead,
  getRead,
  putRead,
  type ReadName,
  type ResultOf,
} from '../../shared/reads/index.ts'
import { getAnswer, KEEPS_ORDER, PRIORITY_BITS, REQUEST } from '../../shared/threads/messages.ts'
import { STEP, type ThreadCounts } from '../base/thread-counts.ts'
import { AS_UPKEEP, type CallLimits } from '../threads/call-limits.ts'
import type { Call } from '../threads/calls.ts'
import type { CachedBlocks } from './cached-blocks.ts'
import { notLeading } from './not-leading.ts'
import { ReadsHere, readsIn, type ShardRows } from './reads-here.ts'
import type { ShardState } from './shard-state.ts'

export class ShardReads {
  readonly here: ReadsHere
  /** Where `here` sends the reads that it cannot answer. It may be wrapped in retries. */
  workerRoute: ReadsHere['askWorker'] = (name, args, sequence, _, limits) =>
    this.#askWorker(name, args, sequence, limits)
  readonly #shard: ShardState

  /** @param readsHere see ReadsHereOptions */
  constructor(
    shard: ShardState & ShardRows,
    blocks: CachedBlocks,
    readsHere: boolean,
    counts: ThreadCounts,
  ) {
    this.#shard = shard
    this.here = new ReadsHere({
      ...{ source: shard, writes: shard.acknowledgements.underWay, blocks, readsHere, counts },
      keep: sequence => shard.snapshots.take(sequence ?? shard.visibleSequence),
      askWorker: (...read) => this.workerRoute(...read),
      warm: (name, args) => {
        // No caller gets this answer, so it counts as no read.
        const answer = this.#readOnWorker(name, args, undefined, AS_UPKEEP, 0)
        shard.link.publish()
        return answer
      },
    })
  }

  /**
   * ReadsHere.read() of this replica as it is, always with a promise.
   * @throws UNAVAILABLE when another node has flushed without regard to the snapshot
   */
  async read<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence?: number,
    limits?: CallLimits,
  ): Promise<ResultOf<N>> {
    return this.here.read(name, args, sequence, 'stale', limits)
  }

  async #askWorker<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence: number | undefined,
    limits: CallLimits | undefined,
  ): Promise<ResultOf<N>> {
    const shard = this.#shard
    let hasWaited = false
    for (;;) {
      // Without a rebuild it is sent in this turn: calls take effect in the order they were made.
      while (shard.rebuilding !== undefined) await shard.rebuilding
      const at = sequence ?? this.#passingSequence(name, args)
      const given = hasWaited || at !== undefined ? undefined : shard.tenure?.waiting.given()
      if (given !== undefined) {
        hasWaited = true
        await given
        continue
      }
      shard.expectSnapshot(sequence)
      limits?.expectGoing()
      const { generation } = shard
      try {
        return await this.#readOnWorker(name, args, at, limits)
      } catch (error) {
        // The worker has begun anew meanwhile: its answer is void.
        if (generation === shard.generation || shard.failure !== undefined) throw error
      }
    }
  }

  /**
   * The visible sequence, if a read may pass the writes under way. Only a leader's worker has rows
   * that wait for a sync, and its tables have none above that sequence.
   */
  #passingSequence<N extends ReadName>(name: N, args: ArgumentsOf<N>): number | undefined {
    const { tenure, acknowledgements, visibleSequence } = this.#shard
    const mayPass = tenure !== undefined && acknowledgements.underWay.mayPass(name, args)
    return mayPass ? visibleSequence : undefined
  }

  #passingSequenceOf(read: Uint8Array): number | undefined {
    // Decoding takes this thread's time, which is wasted while no write can hold the read up.
    const { acknowledgements, batches } = this.#shard
    if (acknowledgements.underWay.count === 0 && !batches.hasUncommitted) return undefined
    try {
      const { name, args } = getRead(new ByteReader(read, 'read'))
      return this.#passingSequence(name, args)
    } catch {
      // The worker rejects a read that this release cannot decode, and says why.
      return undefined
    }
  }

  /** Upkeep's read at a sequence that no snapshot keeps: a row that has changed may be missing. */
  async readUnchanged<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence: number,
  ): Promise<ResultOf<N>> {
    while (this.#shard.rebuilding !== undefined) await this.#shard.rebuilding
    return await this.#readOnWorker(name, args, sequence, AS_UPKEEP)
  }

  /** Answers a read of another node. Both are encoded. @param keepsOrder see Call */
  async readEncoded(
    read: Uint8Array,
    keepsOrder = false,
    limits?: CallLimits,
  ): Promise<Uint8Array> {
    // No rebuild runs during a tenure, so a read that passes is sent in this turn.
    const at = keepsOrder ? undefined : this.#passingSequenceOf(read)
    const given = at === undefined ? this.#shard.tenure?.waiting.given() : undefined
    if (given !== undefined) await given
    while (this.#shard.rebuilding !== undefined) await this.#shard.rebuilding
    limits?.expectGoing()
    return await this.#sendToWorker(
      at,
      out => out.raw(read),
      reader => reader.raw(reader.remaining).slice(),
      1,
      limits,
      keepsOrder ? REQUEST.read | KEEPS_ORDER : REQUEST.read,
    )
  }

  #readOnWorker<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence: number | undefined,
    limits?: CallLimits,
    reads: number = readsIn(name, args),
  ): Promise<ResultOf<N>> {
    return this.#sendToWorker(
      sequence,
      out => putRead(out, name, args),
      reader => decodeRead(name, reader),
      reads,
      limits,
    )
  }

  /** The worker's answer to a read. It is kept until all that the read has seen is committed. */
  onAnswer(call: Call, reader: ByteReader): void {
    const { acknowledgements, generation, number, visibleSequence } = this.#shard
    const sequence = reader.varint()
    if (call.generation !== generation) acknowledgements.release(call, notLeading(number))
    else acknowledgements.answered(sequence, call, getAnswer(reader, call.decode), visibleSequence)
  }

  /** @param reads how many the metrics count for it */
  async #sendToWorker<T>(
    sequence: number | undefined,
    encode: (out: ByteWriter) => void,
    decode: (reader: ByteReader) => T,
    reads: number,
    limits?: CallLimits,
    kind: number = REQUEST.read,
  ): Promise<T> {
    const { snapshots } = this.#shard
    // The request may wait behind others: until it is answered a snapshot keeps what it is to see.
    const at = sequence ?? this.#committedOnly()
    const kept = at === undefined ? undefined : snapshots.take(at)
    const { counts } = this.here
    const askedAt = counts.isOn ? clock.monotonicMs() : undefined
    try {
      this.#shard.link.admit()
      const ask = (out: ByteWriter): void => encode(out.varint(at === undefined ? 0 : at + 1))
      const head = kind | PRIORITY_BITS[limits?.priority ?? 'read']
      const result = await this.#shard.request(head, ask, decode, limits)
      counts.worker += reads
      if (askedAt !== undefined) {
        counts.addTime(STEP.readOnWorker, (clock.monotonicMs() - askedAt) / 1000)
      }
      return result
    } finally {
      kept?.release()
    }
  }

  /**
   * A worker answers the newest state, committed or not, and the answer waits for its commit. But
   * the rows that a deposed leader has proposed may never be committed: then it reads without them.
   * @returns the sequence to read at
   */
  #committedOnly(): number | undefined {
    const { tenure, batches, visibleSequence } = this.#shard
    return tenure === undefined && batches.hasUncommitted ? visibleSequence : undefined
  }
}
