/** The requests by which producers make transactions, and those that describe them. */
import type { ApiName, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { LateRequest } from '../transactions/late-requests.ts'
import { STATE, type TransactionRow } from '../transactions/rows.ts'
import type { BrokerContext, Client, Handler } from './context.ts'
import { refreshed } from './current-topics.ts'
import { checkOffset, hasPartition, newOffset } from './groups.ts'
import { inSlices } from './in-slices.ts'

/** From this version of EndTxn and TxnOffsetCommit on, clients follow KIP-890. */
const KIP_890_FROM = 5
/** The first versions that know PRODUCER_FENCED; the others get INVALID_PRODUCER_EPOCH. */
const FENCED_FROM: { readonly [N in ApiName]?: number } = {
  InitProducerId: 4,
  AddPartitionsToTxn: 2,
  AddOffsetsToTxn: 2,
  EndTxn: 2,
}
/** The first version of TxnOffsetCommit that knows TRANSACTION_ABORTABLE. */
const ABORTABLE_FROM = 4
const STATE_NAMES = Object.keys(STATE)
/** Filters may also name two states that only Kafka has. */
const FILTERS: ReadonlySet<string> = new Set([...STATE_NAMES, 'Dead', 'PrepareEpochFence'])

/** Does the work of a request, and logs its refusal. @returns a code that its version knows */
export async function outcomeOf(
  { refusals }: BrokerContext,
  api: ApiName,
  client: Client,
  transactionalId: string | null,
  work: () => Promise<unknown>,
): Promise<ErrorCode> {
  try {
    await work()
    return ERROR.NONE
  } catch (error) {
    if (!(error instanceof KafkaError) || error instanceof LateRequest) throw error
    const knowsFenced = client.version >= (FENCED_FROM[api] ?? Number.POSITIVE_INFINITY)
    const isRenamed = error.code === ERROR.PRODUCER_FENCED && !knowsFenced
    const errorCode = isRenamed ? ERROR.INVALID_PRODUCER_EPOCH : error.code
    refusals.add(api, client, { errorCode, errorMessage: error.message }, transactionalId ?? '')
    return errorCode
  }
}

/** Resolves when a partition that the broker does not know is truly unknown. @throws KafkaError */
async function lookFor(broker: BrokerContext, named: [string, number][]): Promise<void> {
  if (named.every(([name, partition]) => hasPartition(broker.topics.get(name), partition))) return
  if (await refreshed(broker)) return
  throw new KafkaError(ERROR.COORDINATOR_LOAD_IN_PROGRESS, 'the topics cannot be read now')
}

/** Adds all partitions or none. */
export const addPartitionsToTxn: Handler<'AddPartitionsToTxn'> = async (
  broker,
  request,
  client,
) => {
  const { v3AndBelowTransactionalId: transactionalId, v3AndBelowTopics: wanted } = request
  const sender = {
    ...{ transactionalId, connectedAt: client.connectedAt },
    ...{ producerId: request.v3AndBelowProducerId, producerEpoch: request.v3AndBelowProducerEpoch },
  }
  const named = wanted.flatMap(({ name, partitions }) =>
    partitions.map((partition): [string, number] => [name, partition]),
  )
  const unknown = new Set<string>()
  const code = await outcomeOf(broker, 'AddPartitionsToTxn', client, transactionalId, async () => {
    await lookFor(broker, named)
    const places = named.flatMap(([name, partition]) => {
      const topic = broker.topics.get(name)
      if (hasPartition(topic, partition)) return [{ topicId: topic.topicId, partition }]
      unknown.add(`${name}/${partition}`)
      return []
    })
    if (unknown.size === 0) await broker.transactions.addPartitions(sender, places)
  })
  const others = unknown.size === 0 ? code : ERROR.OPERATION_NOT_ATTEMPTED
  return {
    throttleTimeMs: 0,
    resultsByTopicV3AndBelow: wanted.map(({ name, partitions }) => ({
      name,
      resultsByPartition: partitions.map(partitionIndex => ({
        partitionIndex,
        partitionErrorCode: unknown.has(`${name}/${partitionIndex}`)
          ? ERROR.UNKNOWN_TOPIC_OR_PARTITION
          : others,
      })),
    })),
  }
}

export const addOffsetsToTxn: Handler<'AddOffsetsToTxn'> = async (broker, request, client) => {
  const sender = { ...request, connectedAt: client.connectedAt }
  const errorCode = await outcomeOf(broker, 'AddOffsetsToTxn', client, sender.transactionalId, () =>
    broker.transactions.addGroup(sender, request.groupId),
  )
  return { throttleTimeMs: 0, errorCode }
}

export const endTxn: Handler<'EndTxn'> = async (broker, request, client) => {
  const { connectedAt, version } = client
  const ending = { isCommit: request.committed, raisesEpoch: version >= KIP_890_FROM, connectedAt }
  let next = { producerId: -1, producerEpoch: -1 }
  const errorCode = await outcomeOf(broker, 'EndTxn', client, request.transactionalId, async () => {
    next = await broker.transactions.end({ ...request, ...ending })
  })
  const { producerId, producerEpoch } = next
  return { throttleTimeMs: 0, errorCode, producerId, producerEpoch }
}

export const txnOffsetCommit: Handler<'TxnOffsetCommit'> = async (broker, request, client) => {
  const { connectedAt, version } = client
  const addsGroup = version >= KIP_890_FROM
  /** By topic and partition, once the topics are known. */
  let checks: ErrorCode[][] = []
  const add = async (): Promise<void> => {
    const named = request.topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex }): [string, number] => [name, partitionIndex]),
    )
    await lookFor(broker, named)
    const known = request.topics.map(({ name, partitions }) => {
      return { topic: broker.topics.get(name), partitions }
    })
    checks = known.map(({ topic, partitions }) => partitions.map(one => checkOffset(topic, one)))
    const offsets = known.flatMap(({ topic, partitions }) =>
      topic === undefined ? [] : partitions.flatMap(one => newOffset(topic, one)),
    )
    if (offsets.length === 0) return
    await broker.transactions.addOffsets({ ...request, offsets, addsGroup, connectedAt })
  }
  let code = await outcomeOf(broker, 'TxnOffsetCommit', client, request.transactionalId, add)
  if (code === ERROR.CONCURRENT_TRANSACTIONS && !addsGroup) code = ERROR.COORDINATOR_NOT_AVAILABLE
  if (code === ERROR.INVALID_TXN_STATE && version >= ABORTABLE_FROM) {
    code = ERROR.TRANSACTION_ABORTABLE
  }
  return {
    throttleTimeMs: 0,
    topics: request.topics.map(({ name, partitions }, i) => ({
      name,
      partitions: partitions.map(({ partitionIndex }, j) => {
        return { partitionIndex, errorCode: checks[i]?.[j] || code }
      }),
    })),
  }
}

// ---------------------------------------------------------------- descriptions

type Description = ResponseOf<'DescribeTransactions'>['transactionStates'][number]

export const describeTransactions: Handler<'DescribeTransactions'> = async (
  broker,
  request,
  client,
) => {
  const describe = async (transactionalId: string): Promise<Description> => {
    let row: TransactionRow | undefined
    const read = async (): Promise<void> => {
      row = await broker.transactions.describe(transactionalId)
      if (row !== undefined) return
      throw new KafkaError(ERROR.TRANSACTIONAL_ID_NOT_FOUND, 'there is no such transactional id')
    }
    const errorCode = await outcomeOf(broker, 'DescribeTransactions', client, transactionalId, read)
    return {
      ...{ errorCode, transactionalId, transactionState: row ? STATE_NAMES[row.state] : '' },
      ...{ transactionTimeoutMs: row?.timeoutMs ?? 0, transactionStartTimeMs: row?.startedAt ?? 0 },
      ...{ producerId: row?.producerId ?? 0, producerEpoch: row?.producerEpoch ?? 0 },
      topics: (row?.topics ?? []).flatMap(({ topicId, partitions }) => {
        const topic = broker.topics.byId(topicId)?.name
        return topic === undefined ? [] : [{ topic, partitions }]
      }),
    }
  }
  // Each id once: a short request could otherwise ask for many copies of a large row.
  const ids = [...new Set(request.transactionalIds)]
  return { throttleTimeMs: 0, transactionStates: await inSlices(ids, describe) }
}

export const listTransactions: Handler<'ListTransactions'> = async (broker, request, client) => {
  const { stateFilters, producerIdFilters, durationFilter } = request
  const [states, producerIds] = [new Set(stateFilters), new Set(producerIdFilters)]
  const found: ResponseOf<'ListTransactions'>['transactionStates'] = []
  const errorCode = await outcomeOf(broker, 'ListTransactions', client, null, async () => {
    for await (const [
      transactionalId,
      { producerId, state },
      ageMs,
    ] of broker.transactions.list()) {
      const transactionState = STATE_NAMES[state]
      if (states.size > 0 && !states.has(transactionState)) continue
      if (producerIds.size > 0 && !producerIds.has(producerId)) continue
      if (durationFilter >= 0 && ageMs <= durationFilter) continue
      found.push({ transactionalId, producerId, transactionState })
    }
  })
  return {
    ...{ throttleTimeMs: 0, errorCode, transactionStates: errorCode === ERROR.NONE ? found : [] },
    unknownStateFilters: [...states].filter(state => !FILTERS.has(state)),
  }
}
