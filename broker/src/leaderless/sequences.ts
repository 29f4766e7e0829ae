/**
 * Answers the batches that the store has refused for their sequence. Without a partition leader, a
 * gap is usually an earlier batch on its way, and a retry may be older than the five batches that
 * the store remembers. After a final error, clients send their batches again in a new epoch.
 *
 * Invariants
 *  1. A batch that is behind its producer succeeds only if the log has it, with the same records.
 *     Its sequence proves nothing: another broker may have skipped it by setProducer().
 *  2. A batch that may be in the log gets no final error.
 *  3. Clients retry their oldest batch first. So a gap is final when the producer's lowest sequence
 *     was refused three times, and the producer has had no other outcome and no append meanwhile.
 *  4. A refusal counts only if its batch has arrived after the previous one was counted.
 */
import type { BatchProducer, TopicPartition } from 'waymark'
import { clock } from 'waymark/internal'
import { orNothing } from '../log/read/time-search.ts'
import { crc32c } from '../protocol/crc32c.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import { keyOf } from '../upkeep/parts.ts'
import { RecentMap } from './collections.ts'
import { Wanted } from './extent-loader.ts'
import { extentsSince } from './offsets.ts'
import { asKafkaError, type LogParts, MIB, type WritableStore } from './parts.ts'

const SEQUENCES = 2 ** 31
const REFUSALS_MAX = 3
/** A client has given up a batch that it has not sent again for this time. */
const GIVEN_UP_MS = 30_000
const GAPS_KEPT = 50_000
/** One attempt of a client searches this far. Its next attempt goes on from there. */
const SEARCH_BYTES_MAX = 32 * MIB
const SEARCH_EXTENTS_MAX = 128
/** kafkajs gives each retry a new timestamp, so a second pass begins this much earlier. */
const RESTAMPED_MS = 120_000

interface Gap {
  /** The epoch of the refused batches, and the producer's state in the store. */
  readonly state: string
  readonly sequence: number
  readonly refusals: number
  /** `Sequences.mark` and the time at the last counted refusal. */
  readonly mark: number
  readonly atMs: number
}

/** The part of a log that a search has not read yet. */
interface Pass {
  readonly time: number
  from: number
  readonly end: number
}

export function producerOf(batch: RecordBatch): BatchProducer {
  return { id: batch.producerId, epoch: batch.producerEpoch, sequence: batch.baseSequence }
}

export class Sequences {
  /** It grows with each counted refusal. Take it when a batch arrives. */
  mark = 0
  readonly #parts: LogParts<WritableStore>
  readonly #gaps = new RecentMap<Gap>(GAPS_KEPT)
  readonly #searches = new RecentMap<Pass[]>(GAPS_KEPT)

  constructor(parts: LogParts<WritableStore>) {
    this.#parts = parts
  }

  /** A batch of the producer has had another outcome than a gap. */
  forget(tp: TopicPartition, producerId: number): void {
    if (this.#gaps.size > 0) this.#gaps.delete(`${keyOf(tp)} ${producerId}`)
  }

  /**
   * @param read gives the refused batch, which only a search needs
   * @returns the base offset of the batch, if the log has it
   * @throws KafkaError
   */
  async resolve(
    tp: TopicPartition,
    producer: BatchProducer,
    arrival: number,
    read: () => Promise<RecordBatch>,
  ): Promise<number> {
    const { store } = this.#parts
    const { id, epoch, sequence } = producer
    const subject = `the sequence ${sequence} of producer ${id}`
    let code: KafkaError['code'] = ERROR.NOT_ENOUGH_REPLICAS
    try {
      const known = await store.getProducer(tp, id)
      const isBehind = known?.epoch === epoch && isBefore(sequence, known.nextSequence)
      const baseOffset = isBehind ? await this.#search(tp, await read()) : undefined
      if (baseOffset !== undefined) {
        this.forget(tp, id)
        return baseOffset
      }
      const state = `${epoch} ${known?.epoch} ${known?.nextSequence}`
      if (this.#isFinal(`${keyOf(tp)} ${id}`, state, sequence, arrival)) {
        if (known === undefined) await store.setProducer(tp, producer)
        else code = ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER
      }
    } catch (error) {
      this.forget(tp, id)
      throw asKafkaError(error, ERROR.REQUEST_TIMED_OUT)
    }
    throw new KafkaError(code, `${subject} is not the next one in ${keyOf(tp)}`)
  }

  /** Counts a refusal. */
  #isFinal(key: string, state: string, sequence: number, arrival: number): boolean {
    const atMs = clock.monotonicMs()
    const gap = this.#gaps.get(key)
    let refusals = 1
    if (gap?.state === state) {
      if (isBefore(gap.sequence, sequence) && atMs - gap.atMs < GIVEN_UP_MS) return false
      if (gap.sequence === sequence) {
        if (arrival < gap.mark) return false
        refusals += gap.refusals
      }
    }
    if (refusals === REFUSALS_MAX) this.#gaps.delete(key)
    else this.#gaps.set(key, { state, sequence, refusals, mark: ++this.mark, atMs })
    return refusals === REFUSALS_MAX
  }

  /** @returns undefined if the log does not have the batch @throws if that is not known yet */
  async #search(tp: TopicPartition, batch: RecordBatch): Promise<number | undefined> {
    const { loader } = this.#parts
    let [sizeBytes, extentCount] = [0, 0]
    for (const pass of await this.#passesOf(tp, batch)) {
      for await (const extent of extentsSince(this.#parts, tp, pass.time, pass.from, pass.end)) {
        if (sizeBytes >= SEARCH_BYTES_MAX || extentCount++ === SEARCH_EXTENTS_MAX) {
          throw new KafkaError(ERROR.REQUEST_TIMED_OUT, 'the search for an old batch is not done')
        }
        const wanted = new Wanted(extent)
        const found = await loader.load(
          [wanted],
          () => [...loader.batches(wanted, 0)].find(stored => isSame(stored, batch))?.baseOffset,
        )
        if (found !== undefined) return found
        sizeBytes += extent.sizeBytes
        pass.from = extent.lastOffset + 1
      }
    }
    return undefined
  }

  /** A batch that is behind is not appended any more, so its search ends at the present end. */
  async #passesOf(tp: TopicPartition, batch: RecordBatch): Promise<Pass[]> {
    const { id, epoch, sequence } = producerOf(batch)
    const key = `${keyOf(tp)} ${id} ${epoch} ${sequence} ${crc32c(batch.payload)}`
    const begun = this.#searches.get(key)
    if (begun !== undefined) return begun
    const end = (await orNothing(this.#parts.store.getOffsets(tp)))?.nextOffset ?? 0
    const passes = [0, RESTAMPED_MS].map(ms => ({ time: batch.maxTimestamp - ms, from: 0, end }))
    this.#searches.set(key, passes)
    return passes
  }
}

/** Sequences wrap, so the nearer direction counts. */
function isBefore(sequence: number, other: number): boolean {
  const distance = (other - sequence + SEQUENCES) % SEQUENCES
  return distance > 0 && distance < SEQUENCES / 2
}

function isSame(stored: RecordBatch, batch: RecordBatch): boolean {
  if (stored.producerId !== batch.producerId) return false
  const { producerEpoch, baseSequence, payload } = stored
  const isAtSequence = producerEpoch === batch.producerEpoch && baseSequence === batch.baseSequence
  return isAtSequence && payload.equals(batch.payload)
}
