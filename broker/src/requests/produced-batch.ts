/**
 * A checked batch as an entry of the queue in front of the partitions (fair-queue.ts).
 *
 * Invariants
 *  1. An overload refuses a batch only before it has offsets, and only if its client can hear that.
 *  2. The shedder refuses batches when they come. Those that came before it knew of the overload
 *     expire in the queue, while their clients still wait.
 */
import { clock } from 'waymark/internal'
import type { Logs } from '../log/logs.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { PENDING_BATCH_BYTES_MAX } from '../log/pending/pending-log.ts'
import type { Claim } from '../log/state/admission.ts'
import type { Entry } from '../log/upload/fair-queue.ts'
import { type Offer, SHED } from '../log/upload/shedder.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import type { Topic } from '../topics/registry.ts'
import type { Client } from './context.ts'

export class ProducedBatch implements Entry<number> {
  readonly sizeBytes: number
  expiresAt: number | undefined
  readonly #logs: Logs
  readonly #principal: string
  readonly #connection: object
  readonly #topic: Topic
  /** The partition's state when the batch came. It may have been dropped since. */
  readonly #log: PartitionLog
  readonly #batch: RecordBatch
  readonly #claim: Claim | undefined
  /** Its part of `admittedBytes`. */
  #countedBytes = 0

  constructor(
    logs: Logs,
    { principal, connection }: Client,
    topic: Topic,
    log: PartitionLog,
    batch: RecordBatch,
    claim: Claim | undefined,
  ) {
    this.sizeBytes = batch.bytes.length
    this.#logs = logs
    this.#principal = principal
    this.#connection = connection ?? logs
    this.#topic = topic
    this.#log = log
    this.#batch = batch
    this.#claim = claim
  }

  /**
   * Brings the batch to its partition.
   * @param timeoutMs that of its request; undefined: its client would not send it again
   * @returns its base offset @throws KafkaError, which is SHED in an overload
   */
  send(timeoutMs: number | undefined): Promise<number> {
    const { queue, admission, isUnsettledFull } = this.#logs
    const { shedder } = admission
    if (timeoutMs === undefined) return queue.add(this.#connection, this)
    const needsRoom = !this.#isByLog || isUnsettledFull
    const isShedding = shedder.isShedding(timeoutMs)
    const onResult = isShedding ? shedder.admit(this.#offer, needsRoom) : undefined
    if (isShedding && onResult === undefined) return Promise.reject(SHED)
    this.expiresAt = clock.monotonicMs() + shedder.queueMs(timeoutMs)
    this.#countedBytes = needsRoom ? this.sizeBytes : 0
    admission.admittedBytes += this.#countedBytes
    const result = queue.add(this.#connection, this)
    // A batch that has its offsets at once, as nearly all do, costs no further promise.
    if (this.#countedBytes === 0 && onResult === undefined) return result
    const end = (): void => {
      this.#uncount()
      onResult?.()
    }
    result.then(end, end)
    return result
  }

  expire(): KafkaError {
    this.#logs.admission.shedder.refuse(this.#offer)
    return SHED
  }

  #uncount(): void {
    this.#logs.admission.admittedBytes -= this.#countedBytes
    this.#countedBytes = 0
  }

  get #offer(): Offer {
    const batch = this.#batch
    const sender =
      batch.producerId < 0 ? this.#connection : `${batch.producerId} ${this.#principal}`
    return { sender, partition: `${this.#log.handle.partition} ${this.#topic.name}`, batch }
  }

  get #isByLog(): boolean {
    return this.#topic.configs.isLogAcknowledged && this.sizeBytes <= PENDING_BATCH_BYTES_MAX
  }

  /** Neither a log-acknowledged batch nor one that will be refused waits for the bucket. */
  hasRoom(): boolean {
    return this.#isByLog || !this.#log.isUsable || this.#logs.hasRoom(this.#log.handle.shard)
  }

  /** @returns the batch's base offset @throws KafkaError */
  go(onQueueLeft: () => void): Promise<number> {
    const [logs, log, batch, claim] = [this.#logs, this.#log, this.#batch, this.#claim]
    const { name, topicId, configs } = this.#topic
    const { shard, partition } = log.handle
    const mayOvertake =
      logs.refused.holdsBack(this.#principal, name, partition, batch) ||
      logs.newLeaders.isNew(shard, topicId)
    const mustBeginAtZero =
      mayOvertake && !logs.refused.hasGivenUp(this.#principal, name, partition, batch)
    if (batch.isTransactional && claim === undefined) {
      const message = 'the batch of a transaction needs a request with a transactional id'
      return Promise.reject(new KafkaError(ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message))
    }
    // Other connections may have appended meanwhile, and a log's times must not fall.
    if (configs.isLogAppendTime) {
      const now = clock.wallMs()
      if (now !== batch.maxTimestamp) batch.setAppendTime(now)
    }
    const { isLogAcknowledged } = configs
    const onAssigned = (): void => {
      this.#uncount()
      onQueueLeft()
    }
    return log.append(batch, { mustBeginAtZero, isLogAcknowledged, claim, onAssigned })
  }
}
