/**
 * Tells the retry of an idempotent producer's batch from other records with the same sequences.
 * kafkajs and @platformatic/kafka take back the sequences of a failed send, which may be stored.
 * Keys, values and headers count. Timestamps do not, because these clients stamp a retry anew.
 *
 * Invariants
 *  1. A batch is acknowledged as a retry only if it has its first copy's records. If retention or
 *     compaction has removed some of these, only a client that never reuses sequences is believed.
 *  2. Retries share one read of their first copy. It is repeated only after a failure.
 *  3. A first copy that cannot be read gives a retriable error, which says that it may be stored.
 */
import { createHash } from 'node:crypto'
import type { TopicPartition } from 'waymark'
import type { Job, LongWork } from '../../base/long-work.ts'
import { RecentMap } from '../../base/recent-map.ts'
import { TooLargeError } from '../../compression/output.ts'
import { ERROR, type ErrorCode, KafkaError } from '../../protocol/errors.ts'
import { RecordBatch } from '../../protocol/record-batch.ts'
import { readerOf } from './records.ts'

/** They take a few megabytes. A first copy whose fingerprint is forgotten is read again. */
const FINGERPRINTS_KEPT = 10_000
/** The effort of hashing a record, besides its bytes. */
const HASHING_EFFORT = 64
const REMEDY = 'Create a new producer after a failed send'

/** The cached summary of a first copy. */
export interface Fingerprint {
  readonly checksum: number
  /** undefined: its records are removed, or too large to be decompressed. */
  readonly digest: string | undefined
}

/** A first copy that retention or compaction has removed, wholly or in part. */
export const REMOVED: Fingerprint = { checksum: Number.NaN, digest: undefined }

/** A batch with the producer, epoch and sequences of a stored one. */
export interface Retry {
  /** The CRC in its header. Most clients repeat a batch byte for byte, and need no digest. */
  readonly checksum: number
  /** The batch's client is known to give other records other sequences. */
  readonly isTrusted: boolean
  read(): RecordBatch | Promise<RecordBatch>
}

export class FirstCopies {
  readonly #work: Pick<LongWork, 'run'>
  /** By partition and offset. */
  readonly #known = new RecentMap<Promise<Fingerprint>>(FINGERPRINTS_KEPT)

  constructor(work: Pick<LongWork, 'run'>) {
    this.#work = work
  }

  /** @param batch is held by the caller */
  async fingerprintOf(batch: RecordBatch): Promise<Fingerprint> {
    const digest = await this.#work.run(DIGEST_RECORDS, batch.bytes, undefined)
    return { checksum: batch.checksum, digest }
  }

  /**
   * Resolves if the retry may be acknowledged.
   * @param readCopy gives the fingerprint of the batch at `baseOffset`
   * @throws KafkaError OUT_OF_ORDER_SEQUENCE_NUMBER, UNKNOWN_SERVER_ERROR, REQUEST_TIMED_OUT
   */
  async check(
    { topicId, partition }: TopicPartition,
    baseOffset: number,
    retry: Retry,
    readCopy: () => Promise<Fingerprint>,
  ): Promise<void> {
    const refusal = (code: ErrorCode, reason: string): KafkaError =>
      new KafkaError(
        code,
        `the batch has the sequences of the one at offset ${baseOffset}, ${reason}`,
      )
    let isSame: boolean | undefined
    try {
      const copy = await this.#once(`${topicId} ${partition} ${baseOffset}`, readCopy)
      isSame = await this.#compare(retry, copy)
    } catch (error) {
      throw refusal(ERROR.REQUEST_TIMED_OUT, `which cannot be read: ${(error as Error).message}`)
    }
    if (isSame ?? retry.isTrusted) return
    if (isSame === false) {
      throw refusal(ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER, `but other records. ${REMEDY}`)
    }
    // After OUT_OF_ORDER_SEQUENCE_NUMBER, clients would store a true retry again in a new epoch.
    throw refusal(ERROR.UNKNOWN_SERVER_ERROR, `whose records can no longer be compared. ${REMEDY}`)
  }

  #once(key: string, read: () => Promise<Fingerprint>): Promise<Fingerprint> {
    const known = this.#known.get(key)
    if (known !== undefined) return known
    const reading = read()
    this.#known.set(key, reading)
    reading.catch(() => this.#known.delete(key))
    return reading
  }

  /** @returns undefined: that cannot be found out */
  async #compare(retry: Retry, { checksum, digest }: Fingerprint): Promise<boolean | undefined> {
    if (retry.checksum === checksum) return true
    if (digest === undefined) return undefined
    return (await this.fingerprintOf(await retry.read())).digest === digest
  }
}

export const DIGEST_RECORDS: Job<undefined, string | undefined> = {
  name: 'digestRecords',
  run(bytes, _, effort) {
    const batch = new RecordBatch(bytes)
    effort.spend(HASHING_EFFORT * batch.recordCount)
    const hash = createHash('sha256')
    try {
      for (const reader = readerOf(batch, effort); reader.next(); ) hash.update(reader.content)
    } catch (error) {
      if (error instanceof TooLargeError) return undefined
      throw error
    }
    return hash.digest('base64')
  },
}
