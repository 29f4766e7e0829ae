/** The requests by which producers make transactions, and those that describe them. */
import { inSlices } from '../base/in-slices.ts'
import type { ApiName, RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { LateRequest } from '../transactions/late-requests.ts'
import { STATE, type TransactionRow } from '../transactions/rows.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { BrokerContext, Client } from './context.ts'
import { NOT_CURRENT, refreshed } from './current-topics.ts'
import { checkOffset, newOffset } from './group-offsets.ts'
import { hasPartition } from './partitions.ts'
import { inEachPartition } from './request.ts'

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
  throw new KafkaError(ERROR.COORDINATOR_LOAD_IN_PROGRESS, NOT_CURRENT.errorMessage)
}

/** Adds all partitions or none. */
export const addPartitionsToTxn: Api<'AddPartitionsToTxn'> = {
  rights: (access, request) =>
    access.unless(access.transactionalId('WRITE', request.v3AndBelowTransactionalId), async () => {
      const topics = request.v3AndBelowTopics
      const denials = topics.map(({ name }) => access.topic('WRITE', name))
      if (denials.every(denial => denial === undefined)) return await access.handle()
      return resultsOf(topics, (name, partition, i) => {
        const exists = hasPartition(access.broker.topics.get(name), partition)
        const code = exists ? ERROR.OPERATION_NOT_ATTEMPTED : ERROR.UNKNOWN_TOPIC_OR_PARTITION
        return denials[i]?.errorCode ?? code
      })
    }),
  refuse: ({ v3AndBelowTopics }, { errorCode }) => resultsOf(v3AndBelowTopics, () => errorCode),
  subjects: { topic: request => request.v3AndBelowTopics },
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const { v3AndBelowTransactionalId: transactionalId, v3AndBelowTopics: wanted } = request
    const { v3AndBelowProducerId: producerId, v3AndBelowProducerEpoch: producerEpoch } = request
    const sender = { transactionalId, producerId, producerEpoch, connectedAt: client.connectedAt }
    const named = wanted.flatMap(({ name, partitions }) =>
      partitions.map((partition): [string, number] => [name, partition]),
    )
    const unknown = new Set<string>()
    const work = async (): Promise<void> => {
      await lookFor(broker, named)
      const places = named.flatMap(([name, partition]) => {
        const topic = broker.topics.get(name)
        if (hasPartition(topic, partition)) return [{ topicId: topic.topicId, partition }]
        unknown.add(`${name}/${partition}`)
        return []
      })
      if (unknown.size === 0) await broker.transactions.addPartitions(sender, places)
    }
    const code = await outcomeOf(broker, 'AddPartitionsToTxn', client, transactionalId, work)
    const others = unknown.size === 0 ? code : ERROR.OPERATION_NOT_ATTEMPTED
    return resultsOf(wanted, (name, partition) =>
      unknown.has(`${name}/${partition}`) ? ERROR.UNKNOWN_TOPIC_OR_PARTITION : others,
    )
  },
}

function resultsOf(
  topics: RequestOf<'AddPartitionsToTxn'>['v3AndBelowTopics'],
  codeOf: (name: string, partition: number, topicIndex: number) => number,
): ResponseOf<'AddPartitionsToTxn'> {
  const resultsByTopicV3AndBelow = topics.map(({ name, partitions }, i) => ({
    name,
    resultsByPartition: partitions.map(partitionIndex => ({
      partitionIndex,
      partitionErrorCode: codeOf(name, partitionIndex, i),
    })),
  }))
  return { throttleTimeMs: 0, resultsByTopicV3AndBelow }
}

/** The only version of AddOffsetsToTxn that librdkafka speaks. Other clients choose later ones. */
const LIBRDKAFKA_ADDS_BY = 0

export const addOffsetsToTxn: Api<'AddOffsetsToTxn'> = {
  rights: (access, { transactionalId: id, groupId }) =>
    access.unless(access.transactionalId('WRITE', id) ?? access.group('READ', groupId)),
  refuse: (_, failure) => failure,
  subjects: { group: request => [request.groupId] },
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const { transactionalId: id, groupId } = request
    const sender = { ...request, connectedAt: client.connectedAt }
    const wake = client.version === LIBRDKAFKA_ADDS_BY ? () => client.disconnect?.() : undefined
    const work = () => broker.transactions.addGroup(sender, groupId, wake)
    const errorCode = await outcomeOf(broker, 'AddOffsetsToTxn', client, id, work)
    return { throttleTimeMs: 0, errorCode }
  },
}

export const endTxn: Api<'EndTxn'> = {
  rights: (access, { transactionalId: id }) => access.unless(access.transactionalId('WRITE', id)),
  refuse: (_, failure) => failure,
  subjects: {},
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const { connectedAt, version } = client
    const raisesEpoch = version >= KIP_890_FROM
    const ending = { ...request, isCommit: request.committed, raisesEpoch, connectedAt }
    let next = { producerId: -1, producerEpoch: -1 }
    const work = async (): Promise<void> => {
      next = await broker.transactions.end(ending)
    }
    const errorCode = await outcomeOf(broker, 'EndTxn', client, request.transactionalId, work)
    const { producerId, producerEpoch } = next
    return { throttleTimeMs: 0, errorCode, producerId, producerEpoch }
  },
}

export const txnOffsetCommit: Api<'TxnOffsetCommit'> = {
  rights: (access, { transactionalId: id, groupId }) =>
    access.unless(access.transactionalId('WRITE', id) ?? access.group('READ', groupId), () =>
      access.inParts('topics', 'topics', ({ name }) => access.topic('READ', name)),
    ),
  refuse: ({ topics }, failure) => ({ topics: inEachPartition(topics, failure) }),
  subjects: { topic: request => request.topics, group: request => [request.groupId] },
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const { connectedAt, version } = client
    const addsGroup = version >= KIP_890_FROM
    broker.transactions.stalled.forget(request.transactionalId)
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
  },
}

// ---------------------------------------------------------------- descriptions

type Description = ResponseOf<'DescribeTransactions'>['transactionStates'][number]

export const describeTransactions: Api<'DescribeTransactions'> = {
  rights: async access => {
    const answer = await access.inParts('transactionalIds', 'transactionStates', id =>
      access.transactionalId('DESCRIBE', id),
    )
    const transactionStates = answer.transactionStates.map(state => ({
      ...state,
      topics: state.topics.filter(({ topic }) => access.mayDescribe('TOPIC', topic)),
    }))
    return { ...answer, transactionStates }
  },
  refuse: ({ transactionalIds }, failure) => ({
    transactionStates: transactionalIds.map(transactionalId => ({ transactionalId, ...failure })),
  }),
  subjects: {},
  steps: NO_STEPS,
  async handle(broker, request, client) {
    // Each id once: a short request could otherwise ask for many copies of a large row.
    const ids = [...new Set(request.transactionalIds)]
    const transactionStates = await inSlices(ids, id => describe(broker, client, id))
    return { throttleTimeMs: 0, transactionStates }
  },
}

async function describe(broker: BrokerContext, client: Client, id: string): Promise<Description> {
  let row: TransactionRow | undefined
  const errorCode = await outcomeOf(broker, 'DescribeTransactions', client, id, async () => {
    row = await broker.transactions.describe(id)
    if (row !== undefined) return
    throw new KafkaError(ERROR.TRANSACTIONAL_ID_NOT_FOUND, 'there is no such transactional id')
  })
  return {
    ...{ errorCode, transactionalId: id, transactionState: row ? STATE_NAMES[row.state] : '' },
    ...{ transactionTimeoutMs: row?.timeoutMs ?? 0, transactionStartTimeMs: row?.startedAt ?? 0 },
    ...{ producerId: row?.producerId ?? 0, producerEpoch: row?.producerEpoch ?? 0 },
    topics: (row?.topics ?? []).flatMap(({ topicId, partitions }) => {
      const topic = broker.topics.byId(topicId)?.name
      return topic === undefined ? [] : [{ topic, partitions }]
    }),
  }
}

export const listTransactions: Api<'ListTransactions'> = {
  rights: async access => {
    const answer = await access.handle()
    const transactionStates = answer.transactionStates.filter(({ transactionalId }) =>
      access.mayDescribe('TRANSACTIONAL_ID', transactionalId),
    )
    return { ...answer, transactionStates }
  },
  refuse: (_, failure) => failure,
  subjects: {},
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const { stateFilters, producerIdFilters, durationFilter } = request
    const [states, producerIds] = [new Set(stateFilters), new Set(producerIdFilters)]
    const found: ResponseOf<'ListTransactions'>['transactionStates'] = []
    const errorCode = await outcomeOf(broker, 'ListTransactions', client, null, async () => {
      for await (const [transactionalId, row, ageMs] of broker.transactions.list()) {
        const { producerId, state } = row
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
  },
}
