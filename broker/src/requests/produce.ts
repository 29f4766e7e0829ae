/**
 * Produce: appends batches, and answers when they are committed. A request's `timeoutMs` limits
 * only the wait for followers, as in Kafka, and there are none.
 */
import { clock } from 'waymark/internal'
import type { PartitionLog } from '../log/partition-log.ts'
import { RecordChecks, RecordsError } from '../log/record-checks.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { checkBatch, checkFraming } from '../protocol/record-batch.ts'
import type { BrokerContext, Client, Handler } from './context.ts'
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

/** The parts of a request that all its partitions share. */
interface Sender {
  readonly client: Client
  readonly acks: number
  readonly checks: RecordChecks
}

export const produce: Handler<'Produce'> = async (broker, { acks, topicData }, client) => {
  const checks = new RecordChecks(broker.options.requestBytesMax, clock.wallMs())
  const sender = { client, acks, checks }
  // All partitions begin at once: offsets are assigned in the order of the requests.
  const responses = await Promise.all(
    topicData.map(async ({ name, partitionData }) => ({
      name,
      partitionResponses: await Promise.all(
        partitionData.map(data => append(broker, sender, name, data)),
      ),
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

/**
 * The checks come in Kafka's order. It is one function because each that waits stays in memory, for
 * each of the thousands of batches under way.
 */
async function append(
  { topics, logs, counts, refusals }: BrokerContext,
  { client, acks, checks }: Sender,
  name: string,
  { index, records }: PartitionData,
): Promise<Outcome> {
  let log: PartitionLog | undefined
  try {
    checkVersion(client.version)
    const topic = topics.get(name)
    if (topic === undefined || index < 0 || index >= topic.partitions) {
      throw new KafkaError(
        ERROR.UNKNOWN_TOPIC_OR_PARTITION,
        `there is no partition ${name}-${index}`,
      )
    }
    const bytes = (records[0] as Buffer) ?? NO_BYTES
    checkFraming(bytes)
    if (!ACKS.includes(acks)) {
      throw new KafkaError(ERROR.INVALID_REQUIRED_ACKS, `acks must be 0, 1 or -1, not ${acks}`)
    }
    const { topicId, configs, createdAt } = topic
    log = logs.get(topicId, index) ?? (await logs.open(topicId, index))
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
    if (!(error instanceof KafkaError)) throw error
    const refusal = refusalOf(index, error, WITH_START.has(error.code) ? (log?.start ?? -1) : -1)
    refusals.add('Produce', client, refusal, `${name}-${index}`)
    return refusal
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
