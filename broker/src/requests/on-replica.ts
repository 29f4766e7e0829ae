/** The steps that a read replica takes before the handlers of some APIs. */
import { inTurns, type Walk } from '../base/in-slices.ts'
import type { RequestOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { visibleTopic } from '../security/acls/authorizer.ts'
import type { BrokerContext, Client, ServedSource } from './context.ts'
import { type Answering, type Request, refusing, type Step } from './request.ts'

type NamedPartitions = { name: string; partitionIndexes: Iterable<number> }

export async function refuseWrite<Q, A>(
  request: Request<Q, A>,
  next: () => Answering<A>,
): Answering<A> {
  const { readOnlyReason } = request.broker.source as ServedSource
  // As for any refusal, a producer that wants no answer is told by the end of its connection.
  if (request.name === 'Produce' && (request.content as RequestOf<'Produce'>).acks === 0) {
    throw new KafkaError(ERROR.POLICY_VIOLATION, readOnlyReason)
  }
  // A request that names nothing changes nothing.
  return (await refuse(request, ERROR.POLICY_VIOLATION, readOnlyReason)) ?? (await next())
}

/**
 * Reads the source again if a request about offsets names a partition that this broker has not
 * seen. Another broker may know it: "no offset" or "unknown" would lose a group's position.
 */
export function refreshIfUnknown<Q, A>(
  topicsOf: (request: Q) => Iterable<NamedPartitions>,
): Step<Q, A> {
  return async (request, next) => {
    const { broker, client, content } = request
    const namesUnknown = await inTurns(hasUnknown(broker, client, topicsOf(content)))
    try {
      if (namesUnknown) await broker.source?.refresh()
    } catch (error) {
      return refuse(request, ERROR.COORDINATOR_LOAD_IN_PROGRESS, (error as Error).message)
    }
    return await next()
  }
}

function* hasUnknown(
  broker: BrokerContext,
  client: Client,
  topics: Iterable<NamedPartitions>,
): Walk<boolean> {
  for (const { name, partitionIndexes } of topics) {
    const count = visibleTopic(broker, client, name)?.partitions ?? 0
    for (const index of partitionIndexes) {
      if (index >= count) return true
      yield
    }
    yield
  }
  return false
}

async function refuse<Q, A>(
  request: Request<Q, A>,
  errorCode: ErrorCode,
  reason: string,
): Answering<A> {
  const failure = { errorCode, errorMessage: reason }
  request.broker.refusals.add(request.name, request.client, failure)
  return await inTurns(refusing(request, failure))
}
