/**
 * Produce: has each batch checked (log/batch-checks.ts), gives it to its partition
 * (log/partition-log.ts tells the way from there), and answers when all are committed. A request's
 * `timeoutMs` limits only the wait for followers, as in Kafka, and there are none.
 */
import { inSteps, STEP_ITEMS } from '../base/in-slices.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { isSentAgain } from '../log/producers/refused-batches.ts'
import { RecordsError } from '../log/record-checks.ts'
import type { Candidates, RequestChecks } from '../log/request-checks.ts'
import type { Claim } from '../log/state/admission.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { BATCH_HEADER_BYTES, checkFraming, RecordBatch } from '../protocol/record-batch.ts'
import type { TopicConfigs } from '../topics/configs.ts'
import { checkNotReserved } from '../topics/topic-checks.ts'
import type { AccessOf } from './access.ts'
import type { Api } from './api.ts'
import type { BrokerContext, Client } from './context.ts'
import { produceInCluster } from './in-cluster.ts'
import { refuseWrite } from './on-replica.ts'
import { hasPartition } from './partitions.ts'
import { ProducedBatch } from './produced-batch.ts'
import type { Refusal } from './refusal-log.ts'
import type { Answering } from './request.ts'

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
  readonly claim: Claim | undefined
  readonly checks: RequestChecks
}

export const produce: Api<'Produce'> = {
  rights: produceAllowed,
  refuse: ({ topicData }, failure) => ({
    responses: topicData.map(({ name, partitionData }) => ({
      name,
      partitionResponses: partitionData.map(({ index }) => ({ index, baseOffset: -1, ...failure })),
    })),
  }),
  subjects: { topic: request => request.topicData },
  steps: { onReplica: refuseWrite, inCluster: produceInCluster },
  handle: (broker, request, client) =>
    broker.checks.inTurn({
      connection: client.connection,
      candidates: () => candidatesOf(broker, request, client),
      isWide: request.topicData.reduce(addBatches, 0) > STEP_ITEMS,
      append: (checks, onBegun) => appendAll(broker, request, client, checks, onBegun),
    }),
}

function addBatches(sum: number, topic: RequestOf<'Produce'>['topicData'][number]): number {
  return sum + topic.partitionData.length
}

/** The batches that append() would check if it were their turn. It looks at each of them again. */
function candidatesOf(
  { topics, logs, store }: BrokerContext,
  { topicData, acks }: RequestOf<'Produce'>,
  { version }: Client,
): Candidates {
  const candidates = [] as [Buffer, TopicConfigs][]
  if (version < VERSION_MIN || !ACKS.includes(acks)) return candidates
  for (const { name, partitionData } of topicData) {
    const topic = topics.get(name)
    for (const { index: partition, records } of partitionData) {
      if (records.length === 0 || !hasPartition(topic, partition)) continue
      const { topicId, configs } = topic
      const isLed =
        logs.peek(topicId, partition) !== undefined ||
        logs.termOf(store.shardOf({ topicId, partition })) !== undefined
      if (isLed) candidates.push([records[0] as Buffer, configs])
    }
  }
  return candidates
}

async function appendAll(
  broker: BrokerContext,
  { acks, topicData, transactionalId }: RequestOf<'Produce'>,
  client: Client,
  checks: RequestChecks,
  onBegun: (() => void) | undefined,
): Answering<ResponseOf<'Produce'>> {
  const claim =
    transactionalId === null
      ? undefined
      : { transactionalId, version: client.version, coordinator: broker.transactions }
  const sender = { client, acks, claim, checks }
  const batches: [string, PartitionData][] = []
  for (const { name, partitionData } of topicData) {
    for (const data of partitionData) batches.push([name, data])
  }
  // All partitions begin within the request's turn: offsets are assigned in the order of requests.
  // Many clients send one batch in a request, and Promise.all() is slow for that.
  const outcomes =
    batches.length === 1
      ? [await append(broker, sender, ...batches[0])]
      : await inSteps(batches, ([name, data]) => append(broker, sender, name, data), onBegun)
  let next = 0
  const responses = topicData.map(({ name, partitionData }) => ({
    name,
    partitionResponses: partitionData.map(() => outcomes[next++]),
  }))
  if (acks !== 0) return { responses, throttleTimeMs: 0 }
  const failed = outcomes.find(({ errorCode }) => errorCode !== ERROR.NONE)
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
  broker: BrokerContext,
  sender: Sender,
  name: string,
  data: PartitionData,
): Promise<Outcome> {
  const { index, records } = data
  const { topics, logs, counts, refusals } = broker
  const { client, acks, claim, checks } = sender
  let log: PartitionLog | undefined
  try {
    checkVersion(client.version)
    const topic = topics.get(name)
    if (topic === undefined) checkNotReserved(name)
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
    const { topicId, configs } = topic
    log = logs.get(topicId, index) ?? (await logs.open(topicId, index))
    const batch = checks.admit(bytes, configs)
    const produced = new ProducedBatch(logs, client, topic, log, batch, claim)
    const baseOffset = await logs.queue.add(client.connection ?? logs, produced)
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
    if (isSentAgain(error.code)) logs.refused.note(client.principal, name, data)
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

// ---------------------------------------------------------------- rights

function produceAllowed(
  access: AccessOf<'Produce'>,
  request: RequestOf<'Produce'>,
): Answering<ResponseOf<'Produce'>> {
  const { transactionalId: id, acks } = request
  const isTransactional = id !== null && hasTransactionalBatch(request)
  const ofAll = isTransactional ? access.transactionalId('WRITE', id) : undefined
  const answering = access.inParts('topicData', 'responses', ({ name, partitionData }) => {
    const denial = ofAll ?? access.topic('WRITE', name)
    if (denial === undefined) return undefined
    // The right may be there for the producer's next batch.
    const { broker, client } = access
    for (const data of partitionData) broker.logs.refused.note(client.principal, name, data)
    return denial
  })
  return acks === 0 ? answering.then(closeIfRefused) : answering
}

function hasTransactionalBatch({ topicData }: RequestOf<'Produce'>): boolean {
  return topicData.some(({ partitionData }) =>
    partitionData.some(
      ({ records: [bytes] }) =>
        bytes?.length >= BATCH_HEADER_BYTES && new RecordBatch(bytes as Buffer).isTransactional,
    ),
  )
}

/** A producer that wants no answer learns of a refusal by the end of its connection. */
function closeIfRefused(refusal: unknown): undefined {
  if (refusal === undefined) return undefined
  throw new KafkaError(ERROR.TOPIC_AUTHORIZATION_FAILED, 'the producer lacks a right')
}
