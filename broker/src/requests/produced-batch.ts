/** A checked batch as an entry of the queue in front of the partitions (fair-queue.ts). */
import { clock } from 'waymark/internal'
import type { Logs } from '../log/logs.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { PENDING_BATCH_BYTES_MAX } from '../log/pending/pending-log.ts'
import type { Claim } from '../log/state/admission.ts'
import type { Entry } from '../log/upload/fair-queue.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import type { Topic } from '../topics/registry.ts'
import type { Client } from './context.ts'

export class ProducedBatch implements Entry<number> {
  readonly sizeBytes: number
  readonly #logs: Logs
  readonly #principal: string
  readonly #topic: Topic
  /** The partition's state when the batch came. It may have been dropped since. */
  readonly #log: PartitionLog
  readonly #batch: RecordBatch
  readonly #claim: Claim | undefined

  constructor(
    logs: Logs,
    { principal }: Client,
    topic: Topic,
    log: PartitionLog,
    batch: RecordBatch,
    claim: Claim | undefined,
  ) {
    this.sizeBytes = batch.bytes.length
    this.#logs = logs
    this.#principal = principal
    this.#topic = topic
    this.#log = log
    this.#batch = batch
    this.#claim = claim
  }

  /** Neither a log-acknowledged batch nor one that will be refused waits for the bucket. */
  hasRoom(): boolean {
    const isByLog =
      this.#topic.configs.isLogAcknowledged && this.sizeBytes <= PENDING_BATCH_BYTES_MAX
    return isByLog || !this.#log.isUsable || this.#logs.hasRoom(this.#log.handle.shard)
  }

  /** @returns the batch's base offset @throws KafkaError */
  go(onAssigned: () => void): Promise<number> {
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
    return log.append(batch, { mustBeginAtZero, isLogAcknowledged, claim, onAssigned })
  }
}
