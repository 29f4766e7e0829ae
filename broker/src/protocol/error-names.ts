/** The names of errors: the broker's own, and those that it gives only for a test's fault. */
import { ERROR } from './errors.ts'

const { NONE: _, ...OF_THE_BROKER } = ERROR

export const KAFKA_ERRORS = {
  ...OF_THE_BROKER,
  BROKER_NOT_AVAILABLE: 8,
  REPLICA_NOT_AVAILABLE: 9,
  NETWORK_EXCEPTION: 13,
  RECORD_LIST_TOO_LARGE: 18,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND: 20,
  DUPLICATE_SEQUENCE_NUMBER: 46,
  UNKNOWN_PRODUCER_ID: 59,
  TOPIC_DELETION_DISABLED: 73,
  OFFSET_NOT_AVAILABLE: 78,
  THROTTLING_QUOTA_EXCEEDED: 89,
} as const

export type KafkaErrorName = keyof typeof KAFKA_ERRORS

/** For messages. A code without a name here is shown as its number. */
export function nameOfError(code: number): string {
  return Object.entries(KAFKA_ERRORS).find(([, known]) => known === code)?.[0] ?? String(code)
}
