/** A read replica's steps before a request's handler, and its refusals of writes. */

import type { ApiName, RequestOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import type { BrokerContext, Request, ServedSource } from '../requests/context.ts'
import { errorAnswer } from '../requests/error-answers.ts'
import type { Answering, Interceptor } from '../requests/serve.ts'
import { visibleTopic } from '../security/acls/authorizer.ts'

/**
 * InitProducerId is not among them. Clients differ in what they make of its errors, and some wait
 * for ever; an id costs nothing, and the producer's first batch gets the refusal.
 */
const WRITES: ReadonlySet<ApiName> = new Set<ApiName>([
  'Produce',
  'CreateTopics',
  'DeleteTopics',
  'CreatePartitions',
  'AlterPartitionReassignments',
  'DeleteRecords',
  'AlterConfigs',
  'IncrementalAlterConfigs',
])

export function readOnly(broker: BrokerContext, source: ServedSource): Interceptor {
  return (request, work) => {
    if (WRITES.has(request.name)) return refuseWrite(broker, source, request, work)
    return namesUnknown(broker, request) ? afterRefresh(broker, source, request, work) : work()
  }
}

async function refuseWrite(
  broker: BrokerContext,
  { readOnlyReason }: ServedSource,
  request: Request,
  work: () => Answering,
): Answering {
  // As for any refusal, a producer that wants no answer is told by the end of its connection.
  if (request.name === 'Produce' && (request.content as RequestOf<'Produce'>).acks === 0) {
    throw new KafkaError(ERROR.POLICY_VIOLATION, readOnlyReason)
  }
  // A request that names nothing changes nothing.
  return refuse(broker, request, ERROR.POLICY_VIOLATION, readOnlyReason) ?? (await work())
}

/** Whether a request about a group's offsets names a partition that this broker has not seen. */
function namesUnknown(broker: BrokerContext, { name, content, client }: Request): boolean {
  const isUnknown = (topic: string, partition: number): boolean =>
    partition >= (visibleTopic(broker, client, topic)?.partitions ?? 0)
  if (name === 'OffsetCommit') {
    return (content as RequestOf<'OffsetCommit'>).topics.some(topic =>
      topic.partitions.some(({ partitionIndex }) => isUnknown(topic.name, partitionIndex)),
    )
  }
  if (name !== 'OffsetFetch') return false
  const request = content as RequestOf<'OffsetFetch'>
  return [request, ...request.groups]
    .flatMap(group => group.topics ?? [])
    .some(topic => topic.partitionIndexes.some(partition => isUnknown(topic.name, partition)))
}

/** Another broker may know the partition: "no offset" or "unknown" would lose a position. */
async function afterRefresh(
  broker: BrokerContext,
  source: ServedSource,
  request: Request,
  work: () => Answering,
): Answering {
  try {
    await source.refresh()
  } catch (error) {
    return refuse(broker, request, ERROR.COORDINATOR_LOAD_IN_PROGRESS, (error as Error).message)
  }
  return await work()
}

/** undefined: the request names nothing that could have the code. */
function refuse(
  broker: BrokerContext,
  request: Request,
  errorCode: ErrorCode,
  errorMessage: string,
): Awaited<Answering> {
  broker.refusals.add(request.name, request.client, { errorCode, errorMessage })
  return errorAnswer(broker, request, { errorCode, errorMessage })
}
