/** Calls that wait for a worker's answer, by number. A settled call's number is used again. */
import type { ByteReader } from '../../codec/bytes.ts'
import { MetastoreError } from '../../codec/errors.ts'

const NO_CHANGES: readonly number[] = []

/** A write whose partitions WritesUnderWay has not decoded yet. */
export interface UnnamedAppend {
  readonly call: Call
  /** Undefined after its outcome. */
  write: Uint8Array | undefined
}

export class Call {
  readonly resolve: (value: unknown) => void
  readonly reject: (error: Error) => void
  /** Makes the result from the bytes of the answer. */
  readonly decode: (reader: ByteReader) => unknown
  readonly isWrite: boolean
  /** Its number on its link while the worker has not answered; else 0. */
  numberOnLink = 0
  /** Bytes of the request, which count against the limit of what is under way. */
  requestBytes = 0
  /** The generation of the shard when it was sent (local-shard.ts). */
  generation = 0
  /** A write that the worker has not answered, as encodeWrite() made it. */
  write: Uint8Array | undefined
  /** What a write may change, while WritesUnderWay counts it (shard/write-changes.ts). */
  changes: readonly number[] = NO_CHANGES
  append: UnnamedAppend | undefined = undefined
  /** The tenure in which a write was sent (tenure.ts). */
  tenure: object | undefined
  /** Milliseconds that a write may wait until its shard has room; 0: it is refused instead. */
  waitMs = 0
  /** A write of a member that keeps the default order, which this node does not. */
  keepsOrder = false
  /** Whether a write was given to the leader's worker, or sent to the leader: it may be applied. */
  isSent = false
  /** The caller was told that a write is not applied (call-limits.ts): it must not be sent. */
  isGivenUp = false

  constructor(
    resolve: (value: never) => void,
    reject: (error: Error) => void,
    decode: (reader: ByteReader) => unknown,
    isWrite: boolean,
  ) {
    this.resolve = resolve as (value: unknown) => void
    this.reject = reject
    this.decode = decode
    this.isWrite = isWrite
  }
}

export class Calls {
  /** Number 0 is no call: such a request gets no answer. */
  readonly #calls: (Call | undefined)[] = [undefined]
  readonly #free: number[] = []
  count = 0

  add(call: Call): number {
    this.count++
    const number = this.#free.pop() ?? this.#calls.length
    this.#calls[number] = call
    call.numberOnLink = number
    return number
  }

  /** Takes an answered call out. */
  take(number: number): Call {
    const call = this.#calls[number]
    if (call === undefined) throw new Error(`call ${number} is not in flight`)
    this.#calls[number] = undefined
    call.numberOnLink = 0
    this.#free.push(number)
    this.count--
    return call
  }

  /** The calls under way. */
  all(): Call[] {
    return this.#calls.filter(call => call !== undefined)
  }

  /** The answer to a call under way goes to another one. */
  replace(call: Call, standIn: Call): void {
    standIn.numberOnLink = call.numberOnLink
    standIn.requestBytes = call.requestBytes
    this.#calls[call.numberOnLink] = standIn
    call.numberOnLink = 0
  }

  /** Rejects all calls: no more answers will come. */
  failAll(reason: MetastoreError): void {
    for (const [number, call] of this.#calls.entries()) {
      if (call !== undefined) this.take(number).reject(unanswered(call.isWrite, reason))
    }
  }
}

/** The error of a call that will not be answered: a write may have been applied. */
export function unanswered(isWrite: boolean, reason: MetastoreError): MetastoreError {
  return isWrite ? indeterminate(reason) : reason
}

/** @param cause why nothing more is known; a signal's reason may be no Error */
export function indeterminate(cause: unknown): MetastoreError {
  const why = cause instanceof Error ? cause.message : String(cause)
  const message = `the call may or may not have been applied: ${why}`
  return new MetastoreError('INDETERMINATE', message, { cause })
}

/**
 * Whether the error of a retry also holds for an earlier attempt that got no response. A leader of
 * an older release rejects a write that its predecessor may have applied.
 */
export function settlesDoubt(error: Error): boolean {
  return !(error instanceof MetastoreError && (error.retryable || error.code === 'NEWER_FORMAT'))
}
