/** The rules of the APIs that write and read records. */

import type { RequestOf } from '../../protocol/apis.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { BATCH_HEADER_BYTES, RecordBatch } from '../../protocol/record-batch.ts'
import { OPERATION, RESOURCE } from '../../security/acls/codes.ts'
import type { Denial, RuleOf } from './access.ts'

const { CLUSTER_ACTION, DESCRIBE, IDEMPOTENT_WRITE, READ, WRITE } = OPERATION

/** From this version on, Fetch names topics by their ids. */
const TOPIC_IDS_FROM = 13

/** Rights go by names. The handler never gets an unknown id, which it might find a moment later. */
export const UNKNOWN_ID: Denial = {
  errorCode: ERROR.UNKNOWN_TOPIC_ID,
  errorMessage: 'there is no topic with this id',
}

export const produce: RuleOf<'Produce'> = (access, request) => {
  const { transactionalId: id, acks } = request
  const isTransactional = id !== null && hasTransactionalBatch(request)
  const ofAll = isTransactional ? access.transactionalId(WRITE, id) : undefined
  const answering = access.inParts('topicData', 'responses', ({ name, partitionData }) => {
    const denial = ofAll ?? access.topic(WRITE, name)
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

export const fetch: RuleOf<'Fetch'> = access =>
  access.inParts('topics', 'responses', ({ topic, topicId }) => {
    const { broker, client } = access
    const name = client.version < TOPIC_IDS_FROM ? topic : broker.topics.byId(topicId)?.name
    return name === undefined ? UNKNOWN_ID : access.topic(READ, name)
  })

export const offsetForLeaderEpoch: RuleOf<'OffsetForLeaderEpoch'> = access =>
  access.mayOnCluster(CLUSTER_ACTION)
    ? access.handle()
    : access.inParts('topics', 'topics', ({ topic }) => access.topic(DESCRIBE, topic))

export const initProducerId: RuleOf<'InitProducerId'> = (access, { transactionalId }) => {
  if (transactionalId !== null) return access.unless(access.transactionalId(WRITE, transactionalId))
  if (access.rights.mayOnAny(WRITE, RESOURCE.TOPIC)) return access.handle()
  return access.unless(access.cluster(IDEMPOTENT_WRITE))
}
