/** Puts and gets callers' objects. They may be large, and never change once they are there. */
import { conflict, outOfRange } from '../../codec/errors.ts'
import { putOnce } from './conditional-put.ts'
import type { ObjectRange, SmallOutcome, SmallTransfer } from './io-tasks.ts'
import type { ObjectStore } from './object-store.ts'
import { type RetryOptions, withRetry } from './retry.ts'

const PART_BYTES = 8 * 1024 * 1024
const PARTS_AT_ONCE = 4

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
 * The bytes [offset, offset + length) of an object.
 * @throws OUT_OF_RANGE when the object is not there, or ends before
 */
export async function getCallerObject(
  bucket: ObjectStore,
  { key, offset, length, inParts }: ObjectRange,
  options: RetryOptions,
): Promise<Uint8Array> {
  if (!inParts || length <= PART_BYTES) return getExactly(bucket, key, offset, length, options)
  const bytes = new Uint8Array(length)
  let next = 0
  const getParts = async (): Promise<void> => {
    while (next < length) {
      const at = next
      next += PART_BYTES
      const size = Math.min(PART_BYTES, length - at)
      try {
        bytes.set(await getExactly(bucket, key, offset + at, size, options), at)
      } catch (error) {
        // The other parts are of no use any more.
        next = length
        throw error
      }
    }
  }
  await Promise.all(Array.from({ length: PARTS_AT_ONCE }, getParts))
  return bytes
}

async function getExactly(
  bucket: ObjectStore,
  key: string,
  offset: number,
  length: number,
  options: RetryOptions,
): Promise<Uint8Array> {
  const end = offset + length
  const bytes = await withRetry(options, async (signal, onProgress) => {
    const got = await bucket.get(key, { offset, length, signal, onProgress })
    if (got === null || got.length === length) return got
    // The object is short, or the answer was cut on its way, which is worth a retry.
    const info = await bucket.head(key, { signal })
    if (info !== null && info.sizeBytes >= end) throw new Error(`the answer for ${key} was cut`)
    return got
  })
  if (bytes === null) throw outOfRange(`${key} is not in the bucket`)
  if (bytes.length < length) throw outOfRange(`${key} ends before byte ${end}`)
  return bytes
}
