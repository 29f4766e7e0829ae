/** Puts and gets callers' objects. They may be large, and never change once they are there. */
import { conflict, outOfRange } from '../../codec/errors.ts'
import { mapConcurrent } from '../map-concurrent.ts'
import { copyBytes } from '../memory/bulk-bytes.ts'
import { joinLent, type LentPiece, TargetLoan } from '../memory/lent-memory.ts'
import { SpareBuffers } from '../memory/spare-buffers.ts'
import { putOnce } from './conditional-put.ts'
import type { ObjectRange, SmallOutcome, SmallTransfer } from './io-tasks.ts'
import type { LentGetOptions } from './lent-get.ts'
import type { ObjectStore } from './object-store.ts'
import { hasRepeatedPut } from './repeating-store.ts'
import { type RetryOptions, withRetry } from './retry.ts'

/** A full extent of the broker has a little more than a part, and is one request all the same. */
const SINGLE_GET_BYTES_MAX = 16 * 1024 * 1024
const PART_BYTES = 8 * 1024 * 1024
const PARTS_AT_ONCE = 4
/** Objects differ in size, so a body may lie in a spare of twice its size. */
const BODY_GROWTH_MAX = 2

/** The memory in which this thread joins lent pieces. */
const spareBodies = new SpareBuffers(4)
// A thread's heap is so small that nearly every new body costs it a full collection.
spareBodies.idleMs = 10_000
spareBodies.bytesMax = 48 * 1024 * 1024

/**
 * Succeeds also when the object is there with the same bytes. `body` must not change any more.
 * @throws CONFLICT when it has other bytes
 */
export async function putCallerObject(
  bucket: ObjectStore,
  key: string,
  body: Uint8Array,
  options: RetryOptions,
): Promise<null> {
  if ((await putOnce(bucket, key, body, options)) === 'created') return null
  if (await hasBytes(bucket, key, body, options)) return null
  throw conflict(`${key} is in the bucket already, with other bytes`)
}

/** As putCallerObject(). The pieces are read only before the first request. */
export async function putLentObject(
  bucket: ObjectStore,
  key: string,
  others: Uint8Array,
  lent: readonly LentPiece[],
  options: RetryOptions,
): Promise<null> {
  const sizeBytes = lent.reduce((sum, { bytes }) => sum + bytes.length, others.length)
  const body = spareBodies.take(sizeBytes, BODY_GROWTH_MAX)
  joinLent(others, lent, body)
  let puts = 0
  let isSent = false
  const watched: ObjectStore = {
    async put(...call) {
      puts++
      const answer = await bucket.put(...call)
      isSent = answer === 'created'
      return answer
    },
    get: (...call) => bucket.get(...call),
    head: (...call) => bucket.head(...call),
    list: (...call) => bucket.list(...call),
    delete: (...call) => bucket.delete(...call),
  }
  await putCallerObject(watched, key, body, options)
  // A request that has failed, lost, or was answered early, may still be reading the body.
  if (puts === 1 && isSent && !hasRepeatedPut(bucket)) spareBodies.give(body.buffer)
  return null
}

/** One attempt. The caller repeats a failed one by putCallerObject() or getCallerObject(). */
export async function transferSmall(
  bucket: ObjectStore,
  transfer: SmallTransfer,
): Promise<SmallOutcome> {
  try {
    if ('body' in transfer) {
      const answer = await bucket.put(transfer.key, transfer.body, { ifNoneMatch: true })
      return answer === 'created' ? answer : 'failed'
    }
    const { key, offset, length } = transfer
    const bytes = await bucket.get(key, { offset, length })
    return bytes?.length === length ? bytes : 'failed'
  } catch {
    // The repetition meets the same error, and reports it.
    return 'failed'
  }
}

async function hasBytes(
  bucket: ObjectStore,
  key: string,
  bytes: Uint8Array,
  options: RetryOptions,
): Promise<boolean> {
  const info = await withRetry(options, signal => bucket.head(key, { signal }))
  if (info?.sizeBytes !== bytes.length) return false
  for (let offset = 0; offset < bytes.length; offset += PART_BYTES) {
    const part = bytes.subarray(offset, offset + PART_BYTES)
    const found = await getExactly(bucket, key, offset, part.length, options)
    if (Buffer.compare(found, part) !== 0) return false
  }
  return true
}

/**
 * The bytes [offset, offset + length) of an object: in `into`, if the range has it.
 * @throws OUT_OF_RANGE when the object is not there, or ends before
 */
export async function getCallerObject(
  bucket: ObjectStore,
  { key, offset, length, inParts, into }: ObjectRange,
  options: RetryOptions,
): Promise<Uint8Array> {
  if (!inParts || length <= SINGLE_GET_BYTES_MAX) {
    if (into === undefined) return await getExactly(bucket, key, offset, length, options)
    await getInto(bucket, key, offset, into, options)
    return into
  }
  const bytes = into ?? new Uint8Array(length)
  const starts = Array.from({ length: Math.ceil(length / PART_BYTES) }, (_, i) => i * PART_BYTES)
  // Also after a failure, the map settles only when no part writes the lent memory any more.
  await mapConcurrent(starts, PARTS_AT_ONCE, async at => {
    const part = bytes.subarray(at, at + PART_BYTES)
    if (into !== undefined) await getInto(bucket, key, offset + at, part, options)
    else part.set(await getExactly(bucket, key, offset + at, part.length, options))
  })
  return bytes
}

/** Settles when no attempt writes `memory` any more. */
async function getInto(
  bucket: ObjectStore,
  key: string,
  offset: number,
  memory: Uint8Array,
  options: RetryOptions,
): Promise<void> {
  const loan = new TargetLoan(memory)
  const bytes = await getExactly(bucket, key, offset, memory.length, options, loan).finally(() =>
    loan.end(),
  )
  if (bytes.buffer !== memory.buffer) copyBytes(bytes, memory)
}

async function getExactly(
  bucket: ObjectStore,
  key: string,
  offset: number,
  length: number,
  options: RetryOptions,
  loan?: TargetLoan,
): Promise<Uint8Array> {
  const end = offset + length
  const bytes = await withRetry(options, async (signal, onProgress) => {
    const range: LentGetOptions = { offset, length, signal, onProgress }
    if (loan !== undefined) range.into = await loan.next()
    const got = await bucket.get(key, range)
    if (got === null || got.length === length) return got
    // The object is short, or the answer was cut on its way, which is worth a retry.
    const info = await bucket.head(key, { signal })
    if (info !== null && info.sizeBytes >= end)
      throw new Error(`the response for ${key} was truncated`)
    return got
  })
  if (bytes === null) throw outOfRange(`${key} is not in the bucket`)
  if (bytes.length < length) throw outOfRange(`${key} ends before byte ${end}`)
  return bytes
}
