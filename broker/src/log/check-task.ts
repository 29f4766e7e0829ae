/** The messages between the main thread and a check thread, and the work that a task asks for. */
import { clock } from 'waymark/internal'
import { Effort, ifRoom } from '../base/effort.ts'
import type { Job } from '../base/long-work.ts'
import { type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { BATCH_HEADER_BYTES, RecordBatch } from '../protocol/record-batch.ts'
import {
  type Allowance,
  type Culprit,
  RecordChecks,
  RecordsError,
  type TopicLimits,
} from './record-checks.ts'

/**
 * A request with a batch that decodes to more becomes long work: the limit on memory has room for
 * one such batch, not for one on each thread.
 */
export const THREAD_DECODED_BYTES_MAX: number = 16 * 1024 * 1024
/** So does a request that costs more in all: those of other connections wait behind it. */
const THREAD_EFFORT_BYTES = 8 * THREAD_DECODED_BYTES_MAX
/** A check corrects only the header of a batch, and that of its codec. */
const HEAD_BYTES = BATCH_HEADER_BYTES + 32

/** The batches of a request or of its part, by their places in its frame. They share its limits. */
export interface BatchesToCheck {
  readonly batches: readonly (readonly [at: number, sizeBytes: number, limits: TopicLimits])[]
  readonly requestBytesMax: number
  /** Another name for that limit, for errors. */
  readonly limitName?: string
  /** When the request came, in milliseconds since 1970. */
  readonly now: number
  /** undefined: no part of the request has come before. */
  readonly left: Allowance | undefined
}

export interface RequestToCheck extends BatchesToCheck {
  /** The request's frame. The thread corrects the headers of batches where they are. */
  readonly memory: ArrayBufferLike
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

export interface Verdicts {
  /** In the order of the batches. */
  readonly each: readonly Verdict[]
  readonly left: Allowance
}

export interface CheckAnswer {
  /** For each request of the task. undefined: it is long work. */
  readonly verdicts: readonly (Verdicts | undefined)[]
  readonly busyMs: number
}

interface LongAnswer {
  readonly verdicts: Verdicts
  /** The heads of batches that have changed, for the case that the frame was a copy. */
  readonly corrections: readonly (readonly [at: number, head: Uint8Array])[]
  readonly busyMs: number
}

/** Checks the batches in a piece of a frame. Their places count from its beginning. */
export const LONG_CHECK: Job<BatchesToCheck, LongAnswer> = {
  name: 'check',
  run(frame, request, effort) {
    const begunAt = clock.monotonicMs()
    const heads = request.batches.map(([at, sizeBytes]) => {
      const head = frame.subarray(at, at + Math.min(sizeBytes, HEAD_BYTES))
      return { at, head, before: new Uint8Array(head) }
    })
    const verdicts = verdictsWithin(effort, frame, request)
    const corrections = heads
      .filter(({ head, before }) => !head.equals(before))
      .map(({ at, head }) => [at, new Uint8Array(head)] as const)
    return { verdicts, corrections, busyMs: clock.monotonicMs() - begunAt }
  },
}

export function verdictsOf(request: RequestToCheck): Verdicts | undefined {
  const effort = new Effort(THREAD_EFFORT_BYTES, THREAD_DECODED_BYTES_MAX)
  return ifRoom(() => verdictsWithin(effort, Buffer.from(request.memory), request))?.result
}

/** @throws NoRoomError */
function verdictsWithin(effort: Effort, frame: Buffer, request: BatchesToCheck): Verdicts {
  const { requestBytesMax, now, left, limitName } = request
  const checks = new RecordChecks(requestBytesMax, now, effort, left, limitName)
  const each = request.batches.map(([at, sizeBytes, limits]) => {
    const sent = frame.subarray(at, at + sizeBytes)
    try {
      const { bytes } = checks.check(sent, limits)
      return bytes === sent ? null : bytes
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error
      const culprits = error instanceof RecordsError ? error.culprits : []
      return { code: error.code, message: error.message, culprits }
    }
  })
  return { each, left: checks.left }
}

/** @returns the batch to store, or why there is none */
export function outcomeOf(verdict: Verdict, sent: Buffer): RecordBatch | RecordsError {
  if (verdict === null) return new RecordBatch(sent)
  if ('code' in verdict) return new RecordsError(verdict.code, verdict.message, verdict.culprits)
  return new RecordBatch(Buffer.from(verdict.buffer, verdict.byteOffset, verdict.length))
}
