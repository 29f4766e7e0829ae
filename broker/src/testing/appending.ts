/** Brings the batches of a test to the leaders of their partitions. */
import { MetastoreError } from 'waymark'
import { nameOfError } from '../protocol/error-names.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import type { BrokerContext } from '../requests/context.ts'
import type { Topic } from '../topics/registry.ts'
import { ask } from './ask.ts'
import { asIdempotent } from './batches.ts'
import type { TestBrokers } from './test-brokers.ts'

/** The errors of a change of leaders. */
const PASSING: ReadonlySet<ErrorCode> = new Set([
  ERROR.NOT_LEADER_OR_FOLLOWER,
  ERROR.REQUEST_TIMED_OUT,
])

interface Batch {
  readonly partition: number
  readonly bytes: Buffer
}

/**
 * Batches of one partition keep their order.
 * @returns their base offsets @throws MetastoreError INDETERMINATE, CLOSED
 */
export async function appendAll(
  brokers: TestBrokers,
  topic: Topic,
  batches: readonly Batch[],
): Promise<number[]> {
  const { alone } = brokers
  const lastOf = new Map<number, Promise<number>>()
  const appends = batches.map(batch => {
    if (alone !== undefined) return send(alone, topic, batch)
    const before = lastOf.get(batch.partition) ?? Promise.resolve(0)
    const appending = before.then(() => sendUntilTaken(brokers, topic, batch))
    lastOf.set(batch.partition, appending)
    return appending
  })
  await Promise.allSettled(appends)
  return await Promise.all(appends).catch(inDoubt)
}

/** The batch gets a producer id of its own, so that a new leader recognises it. */
function sendUntilTaken(brokers: TestBrokers, topic: Topic, batch: Batch): Promise<number> {
  const { partition } = batch
  let producerId: number | undefined
  return brokers.patiently(async () => {
    const leader = brokers.leaderOf(topic, partition)
    producerId ??= await leader.producerIds.take()
    const bytes = asIdempotent(batch.bytes, producerId)
    return await send(leader, topic, { partition, bytes }).catch(error => {
      if (error instanceof KafkaError && PASSING.has(error.code)) throw error
      return inDoubt(error)
    })
  })
}

/** @returns the base offset @throws KafkaError */
async function send(broker: BrokerContext, { name }: Topic, batch: Batch): Promise<number> {
  const topicData = [{ name, partitionData: [{ index: batch.partition, records: [batch.bytes] }] }]
  const { responses } = await ask(broker, 'Produce', { acks: -1, topicData })
  const [{ errorCode, errorMessage, baseOffset }] = responses[0].partitionResponses
  if (errorCode === ERROR.NONE) return baseOffset
  const failure = `${name}-${batch.partition} has the error ${nameOfError(errorCode)}`
  throw new KafkaError(errorCode as ErrorCode, `${failure} (${errorMessage})`)
}

function inDoubt(error: unknown): never {
  const isWaitOver = error instanceof MetastoreError && error.code === 'UNAVAILABLE'
  if (!(error instanceof KafkaError || isWaitOver)) throw error
  throw new MetastoreError('INDETERMINATE', `${error.message}; some of the records may be written`)
}
