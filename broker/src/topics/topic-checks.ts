/** The limits of a topic's name and size. */
import { ERROR, KafkaError } from '../protocol/errors.ts'

/** Answers list every partition, so their number must have a limit. */
export const PARTITIONS_MAX = 100_000
const NAME = /^[a-zA-Z0-9._-]{1,249}$/
/** Kafka's internal topics. An ordinary one of such a name would mislead the tools that read it. */
const RESERVED = ['__consumer_offsets', '__transaction_state', '__share_group_state']

export function isTopicName(name: string): boolean {
  return NAME.test(name) && name !== '.' && name !== '..'
}

/** @throws KafkaError INVALID_TOPIC_EXCEPTION */
export function checkName(name: string): void {
  if (isTopicName(name)) return
  const message =
    'the name of a topic has 1 to 249 characters of [a-zA-Z0-9._-], and is not . or ..'
  throw new KafkaError(ERROR.INVALID_TOPIC_EXCEPTION, message)
}

/**
 * For a topic that does not exist. One that an earlier release has created keeps working.
 * @throws KafkaError INVALID_TOPIC_EXCEPTION
 */
export function checkNotReserved(name: string): void {
  const message = whyReserved(name)
  if (message !== undefined) throw new KafkaError(ERROR.INVALID_TOPIC_EXCEPTION, message)
}

/** undefined: it is not. */
export function whyReserved(name: string): string | undefined {
  if (!RESERVED.includes(name)) return undefined
  return `the name ${name} is reserved: it is an internal topic of Kafka`
}

/** @throws KafkaError INVALID_PARTITIONS */
export function checkPartitions(partitions: number): void {
  if (partitions >= 1 && partitions <= PARTITIONS_MAX) return
  const message = `a topic has 1 to ${PARTITIONS_MAX} partitions, not ${partitions}`
  throw new KafkaError(ERROR.INVALID_PARTITIONS, message)
}
