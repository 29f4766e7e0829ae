/**
 * Produce: appends batches, and answers when they are committed. A request's `timeoutMs` limits
 * only the wait for followers, as in Kafka, and there are none.
 */
import { clock } from 'waymark/internal'
import { RecordChecks, RecordsError } from '../log/record-checks.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { checkBatch, checkFraming } from '../protocol/record-batch.ts'
import type { BrokerContext, Handler } from './context.ts'
import type { Refusal } from './refusal-log.ts'

/** Before this version, requests have the old message formats. */
const VERSION_MIN = 3
/** None, the leader's, and those of all replicas. */
const ACKS = [0, 1, -1]
const NO_BYTES = Buffer.alloc(0)
/** With these refusals of a whole batch, Kafka tells where the partition starts. */
const WITH_START: ReadonlySet<ErrorCode> = new Set([
  ERROR.INVALID_RECORD,
  ERROR.INVALID_TIMESTAMP,
  ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER,
  ERROR.INVALID_PRODUCER_EPOCH,
])

type PartitionData = RequestOf<'Produce'>['topicData'][number]['partitionData'][number]
type Outcome = ResponseOf<'Produce'>['responses'][number]['partitionResponses'][number] & Refusal

export const produce: Handler<'Produce'> = async (broker, { acks, topicData }, client) => {
  const checks = new RecordChecks(broker.options.requestBytesMax, clock.wallMs())
  const outcomeOf = async (name: string, data: PartitionData): Promise<Outcome> => {
    let outcome: Outcome
    try {
      checkVersion(client.version)
      outcome = await append(broker, name, data, acks, checks)
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error
      outcome = refusalOf(data.index, error, -1)
    }
    if (outcome.errorCode !== ERROR.NONE) {
      broker.refusals.add('Produce', client, outcome, `${name}-${data.index}`)
    }
    return outcome
  }
  // All partitions begin at once: offsets are assigned in the order of the requests.
  const responses = await Promise.all(
    topicData.map(async ({ name, partitionData }) => ({
      name,
      partitionResponses: await Promise.all(partitionData.map(data => outcomeOf(name, data))),
    })),
  )
  if (acks !== 0) return { responses, throttleTimeMs: 0 }
  const failed = responses
    .flatMap(({ partitionResponses }) => partitionResponses)
    .find(({ errorCode }) => errorCode !== ERROR.NONE)
  // No answer can tell the client. When its connection is closed it looks for the leader again.
  if (failed !== undefined) throw new KafkaError(failed.errorCode, failed.errorMessage ?? '')
  return undefined
}

/** @throws KafkaError UNSUPPORTED_VERSION */
function checkVersion(version: number): void {
  if (version >= VERSION_MIN) return
  const message = `Produce needs version ${VERSION_MIN}: set the client up for Kafka 0.11`
  throw new KafkaError(ERROR.UNSUPPORTED_VERSION, message)
}

/** The checks come in Kafka's order. @throws KafkaError */
async function append(
  { topics, logs, counts }: BrokerContext,
  name: string,
  { index, records }: PartitionData,
  acks: number,
  checks: RecordChecks,
): Promise<Outcome> {
  const topic = topics.get(name)
  if (topic === undefined || index < 0 || index >= topic.partitions) {
    throw new KafkaError(ERROR.UNKNOWN_TOPIC_OR_PARTITION, `there is no partition ${name}-${index}`)
  }
  const bytes = (records[0] as Buffer) ?? NO_BYTES
  checkFraming(bytes)
  if (!ACKS.includes(acks)) {
    throw new KafkaError(ERROR.INVALID_REQUIRED_ACKS, `acks must be 0, 1 or -1, not ${acks}`)
  }
  const { topicId, configs, createdAt } = topic
  const log = logs.get(topicId, index) ?? (await logs.open(topicId, index))
  try {
    const batch = checkBatch(bytes, configs.maxMessageBytes)
    checks.admit(batch, configs)
    const isLeaderNew = logs.isLeaderNew(log.handle.shard, createdAt)
    const baseOffset = await log.append(batch, isLeaderNew, configs.isLogAcknowledged)
    const traffic = counts.topic(topicId)
    traffic.bytesIn += bytes.length
    traffic.recordsIn += batch.recordCount
    return {
      index,
      errorCode: ERROR.NONE,
      baseOffset,
      logAppendTimeMs: configs.isLogAppendTime ? batch.maxTimestamp : -1,
      logStartOffset: log.start,
      recordErrors: [],
      errorMessage: null,
    }
  } catch (error) {
    if (!(error instanceof KafkaError && WITH_START.has(error.code))) throw error
    return refusalOf(index, error, log.start)
  }
}

function refusalOf(index: number, error: KafkaError, logStartOffset: number): Outcome {
  return {
    index,
    errorCode: error.code,
    baseOffset: -1,
    logAppendTimeMs: -1,
    logStartOffset,
    recordErrors: error instanceof RecordsError ? [...error.culprits] : [],
    errorMessage: error.message,
  }
}
