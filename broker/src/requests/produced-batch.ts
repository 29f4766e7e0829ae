/**
 * A checked batch as an entry of the queue in front of the partitions (fair-queue.ts).
 * Its request's ticket (shedder.ts) can refuse it only before it has offsets.
 */
import { clock } from 'waymark/internal'
import type { BrokerIntake } from '../leaderless/produce/broker-intake.ts'
import type { Logs } from '../log/logs.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { PENDING_BATCH_BYTES_MAX } from '../log/pending/pending-log.ts'
import type { Claim } from '../log/state/admission.ts'
import type { Entry } from '../log/upload/fair-queue.ts'
import { OverloadError } from '../log/upload/refusals.ts'
import type { Ticket } from '../log/upload/shedder.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import type { Topic } from '../topics/registry.ts'
import { noTransactions } from '../topics/topic-kind.ts'
import type { BrokerContext, Client } from './context.ts'

/** Whether a batch is acknowledged before its upload. */
export function isByLog({ configs }: Topic, sizeBytes: number): boolean {
  return configs.isLogAcknowledged && sizeBytes <= PENDING_BATCH_BYTES_MAX
}

abstract class QueuedBatch implements Entry<number> {
  readonly sizeBytes: number
  request: Ticket | undefined
  protected readonly logs: Logs
  protected readonly client: Client
  protected readonly topic: Topic
  protected readonly batch: RecordBatch
  /** Its part of `admittedBytes`. */
  #countedBytes = 0

  constructor(logs: Logs, client: Client, topic: Topic, batch: RecordBatch) {
    this.sizeBytes = batch.bytes.length
    this.logs = logs
    this.client = client
    this.topic = topic
    this.batch = batch
  }

  abstract hasRoom(): boolean
  /** @returns the batch's base offset @throws KafkaError */
  protected abstract append(onAssigned: () => void): Promise<number>

  /**
   * Brings the batch to its partition.
   * @param ticket that of its request; undefined: its client would not hear of a refusal
   * @returns its base offset @throws KafkaError, which is an OverloadError in an overload
   */
  send(ticket: Ticket | undefined): Promise<number> {
    const { queue, admission, isUnsettledFull } = this.logs
    this.request = ticket
    const isCounted = this.isTrusted && (!this.isByLog || isUnsettledFull)
    this.#countedBytes = isCounted ? this.sizeBytes : 0
    admission.admittedBytes += this.#countedBytes
    const result = queue.add(this.client.connection ?? this.logs, this)
    // A batch that has its offsets at once, as nearly all do, costs no further promise.
    if (this.#countedBytes === 0) return result
    const end = (): void => this.#uncount()
    result.then(end, end)
    return result
  }

  go(onQueueLeft: () => void): Promise<number> {
    // Other connections may have appended meanwhile, and a log's times must not fall.
    if (this.topic.configs.isLogAppendTime) {
      const now = clock.wallMs()
      if (now !== this.batch.maxTimestamp) this.batch.setAppendTime(now)
    }
    return this.append(() => {
      this.#uncount()
      onQueueLeft()
    })
  }

  #uncount(): void {
    this.logs.admission.admittedBytes -= this.#countedBytes
    this.#countedBytes = 0
  }

  protected get isByLog(): boolean {
    return isByLog(this.topic, this.sizeBytes)
  }

  protected get isTrusted(): boolean {
    return this.request?.offer.retriesSafely === true
  }
}

/** A batch for a partition that this broker leads. */
export class ProducedBatch extends QueuedBatch {
  /** The partition's state when the batch came. It may have been dropped since. */
  readonly #log: PartitionLog
  readonly #claim: Claim | undefined

  constructor(
    logs: Logs,
    client: Client,
    topic: Topic,
    log: PartitionLog,
    batch: RecordBatch,
    claim: Claim | undefined,
  ) {
    super(logs, client, topic, batch)
    this.#log = log
    this.#claim = claim
  }

  get startOffset(): number {
    return this.#log.start
  }

  /** Neither a log-acknowledged batch nor one that will be refused waits for the bucket. */
  hasRoom(): boolean {
    return this.isByLog || !this.#log.isUsable || this.logs.hasRoom(this.#log.handle.shard)
  }

  protected append(onAssigned: () => void): Promise<number> {
    const { logs, batch, isTrusted } = this
    const [log, claim, { principal }] = [this.#log, this.#claim, this.client]
    const { name, topicId, configs } = this.topic
    const { shard, partition } = log.handle
    const mayOvertake =
      logs.refused.holdsBack(principal, name, partition, batch) ||
      logs.newLeaders.isNew(shard, topicId)
    const mustBeginAtZero =
      mayOvertake && !logs.refused.hasGivenUp(principal, name, partition, batch)
    if (batch.isTransactional && claim === undefined) {
      const message = 'the batch of a transaction needs a request with a transactional id'
      return Promise.reject(new KafkaError(ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message))
    }
    const { isLogAcknowledged } = configs
    return log.append(batch, { mustBeginAtZero, isLogAcknowledged, isTrusted, claim, onAssigned })
  }
}

export class LeaderlessBatch extends QueuedBatch {
  /** The partition's start offset, as the batch's result reported it. */
  startOffset = -1
  readonly #intake: BrokerIntake
  readonly #partition: number
  readonly #arrival: number

  constructor(
    { logs, intake }: BrokerContext,
    client: Client,
    topic: Topic,
    partition: number,
    batch: RecordBatch,
  ) {
    super(logs, client, topic, batch)
    this.#intake = intake
    this.#partition = partition
    this.#arrival = intake.sequences.mark
  }

  hasRoom(): boolean {
    return this.#intake.hasRoom
  }

  override async send(ticket: Ticket | undefined): Promise<number> {
    const { name, topicId } = this.topic
    if (this.batch.isTransactional) throw noTransactions(name)
    try {
      return await super.send(ticket)
    } catch (error) {
      // A batch that is shed comes again, so a gap behind it must not become final.
      const place = { topicId, partition: this.#partition }
      if (error instanceof OverloadError)
        this.#intake.sequences.forget(place, this.batch.producerId)
      throw error
    }
  }

  protected async append(onAssigned: () => void): Promise<number> {
    onAssigned()
    const sent = { arrival: this.#arrival, isTrusted: this.isTrusted }
    const result = await this.#intake.append(this.topic, this.#partition, this.batch, sent)
    this.startOffset = result.startOffset
    return result.baseOffset
  }
}
