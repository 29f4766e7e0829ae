/** The messages between the main thread and a check thread, and the work that a task asks for. */
import { type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { checkBatch, RecordBatch } from '../protocol/record-batch.ts'
import {
  type Culprit,
  NoRoomError,
  RecordChecks,
  RecordsError,
  type TopicLimits,
} from './record-checks.ts'

/**
 * A request with a batch that decodes to more goes back to the main thread: the limit on memory has
 * room for one such batch, not for one on each thread.
 */
export const THREAD_DECODED_BYTES_MAX: number = 16 * 1024 * 1024

/** The batches of one request. They stay together, because they share its limits. */
export interface RequestToCheck {
  /** The request's frame. The thread corrects the headers of batches where they are. */
  readonly memory: ArrayBufferLike
  readonly batches: readonly (readonly [at: number, sizeBytes: number, limits: TopicLimits])[]
  readonly requestBytesMax: number
  /** When the request came, in milliseconds since 1970. */
  readonly now: number
}

export interface CheckTask {
  readonly requests: readonly RequestToCheck[]
  /** The bytes of all different frames that the threads were given so far. */
  readonly everLentBytes: number
}

interface Refusal {
  readonly code: ErrorCode
  readonly message: string
  readonly culprits: readonly Culprit[]
}

/** null: the batch is taken where it is. Bytes: they are stored in its place. */
export type Verdict = null | Uint8Array | Refusal

/** For each batch of a request, in their order. Empty: the main thread has to check them. */
export type Verdicts = readonly Verdict[]

export interface CheckAnswer {
  /** For each request of the task. */
  readonly verdicts: readonly Verdicts[]
  readonly busyMs: number
}

export function verdictsOf({ memory, batches, requestBytesMax, now }: RequestToCheck): Verdicts {
  const checks = new RecordChecks(requestBytesMax, now, THREAD_DECODED_BYTES_MAX)
  const verdicts: Verdict[] = []
  for (const [at, sizeBytes, limits] of batches) {
    const sent = Buffer.from(memory, at, sizeBytes)
    try {
      const { bytes } = checks.admit(checkBatch(sent, limits.maxMessageBytes), limits)
      verdicts.push(bytes === sent ? null : bytes)
    } catch (error) {
      if (error instanceof NoRoomError) return []
      if (!(error instanceof KafkaError)) throw error
      const culprits = error instanceof RecordsError ? error.culprits : []
      verdicts.push({ code: error.code, message: error.message, culprits })
    }
  }
  return verdicts
}

/** @returns the batch to store @throws RecordsError if the verdict is a refusal */
export function batchOf(verdict: Verdict, sent: Buffer): RecordBatch {
  if (verdict === null) return new RecordBatch(sent)
  if ('code' in verdict) throw new RecordsError(verdict.code, verdict.message, verdict.culprits)
  return new RecordBatch(Buffer.from(verdict.buffer, verdict.byteOffset, verdict.length))
}
