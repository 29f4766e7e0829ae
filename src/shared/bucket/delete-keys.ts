/**
 * Deletes many objects, so that one that cannot be deleted stops no other.
 *
 * Invariants
 *  1. A key counts as deleted only when the store has said so.
 *  2. Only keys that are left are sent again, and those that have failed go last.
 *  3. A store of the caller's does not say which key has failed. Its failed call is split in
 *     halves, until the key stands alone.
 *  4. The deadline and the pauses begin anew whenever keys were deleted or refused.
 */
import { setMaxListeners } from 'node:events'
import { MetastoreError } from '../../codec/errors.ts'
import type { CallOptions, ObjectStore } from './object-store.ts'
import { PartialDelete } from './partial-delete.ts'
import { isRetryable, type RetryOptions, withRetry } from './retry.ts'

const KEYS_PER_CALL = 1000
/** After so many calls in a row without progress, the bucket gets a pause. */
const IDLE_CALLS_MAX = 3
/** A store sends several requests at a time, and each listens to the signal. */
const LISTENERS_MAX = 64

export interface Undeleted {
  /** These objects may still be in the bucket. All others are gone. */
  readonly keys: string[]
  /** Why: the failure that has outlasted the deadline, or else the first refusal. */
  readonly error: unknown
}

/**
 * @returns null when all objects are gone
 * @throws CLOSED; the signal's reason
 */
export async function deleteKeys(
  bucket: ObjectStore,
  keys: readonly string[],
  options: RetryOptions,
): Promise<Undeleted | null> {
  const work = new Deletion(bucket, keys)
  try {
    while (work.waiting.length > 0) {
      await withRetry(options, (signal, onProgress) => work.advance({ signal, onProgress }))
    }
  } catch (error) {
    options.signal?.throwIfAborted()
    if (isClosed(error)) throw error
    return { keys: [...work.refused, ...work.waiting.flat()], error }
  }
  return work.refused.length === 0 ? null : { keys: work.refused, error: work.refusal }
}

/** As deleteKeys(). @throws why an object stays, after it has deleted all that it can */
export async function deleteAll(
  bucket: ObjectStore,
  keys: readonly string[],
  options: RetryOptions,
): Promise<void> {
  const undeleted = await deleteKeys(bucket, keys, options)
  if (undeleted !== null) throw undeleted.error
}

class Deletion {
  /** The keys of each call that is still to be made. The first may be under way. */
  readonly waiting: (readonly string[])[] = []
  readonly refused: string[] = []
  refusal: unknown
  readonly #bucket: ObjectStore

  constructor(bucket: ObjectStore, keys: readonly string[]) {
    this.#bucket = bucket
    for (let at = 0; at < keys.length; at += KEYS_PER_CALL) {
      this.waiting.push(keys.slice(at, at + KEYS_PER_CALL))
    }
  }

  /** Calls the store until it makes progress. @throws its last failure if it makes none */
  async advance(call: Required<CallOptions>): Promise<void> {
    setMaxListeners(LISTENERS_MAX, call.signal)
    for (let callsLeft = Math.min(IDLE_CALLS_MAX, this.waiting.length); ; ) {
      const [keys] = this.waiting
      const failure = await this.#send(keys, call)
      // withRetry() has abandoned this attempt, and the keys belong to the next one.
      call.signal.throwIfAborted()
      this.waiting.shift()
      if (failure === undefined || this.#takeBack(keys, failure.error)) return
      if (--callsLeft === 0) throw failure.error
    }
  }

  async #send(keys: readonly string[], call: CallOptions): Promise<{ error: unknown } | undefined> {
    try {
      await this.#bucket.delete(keys, call)
      return undefined
    } catch (error) {
      if (isClosed(error)) throw error
      return { error }
    }
  }

  /** Queues what is left of a failed call. @returns whether the call has made progress */
  #takeBack(keys: readonly string[], error: unknown): boolean {
    // A store of the caller's may pass on the error of a built-in one, which had other keys.
    if (error instanceof PartialDelete && isAbout(error, keys)) {
      const again = [...error.left.untried]
      for (const [key, failure] of error.left.failed) {
        if (isRetryable(failure)) again.push(key)
        else this.#refuse(key, failure)
      }
      if (again.length > 0) this.waiting.push(again)
      return again.length < keys.length
    }
    const mayPass = isRetryable(error)
    const half = keys.length >>> 1
    if (half > 0) this.waiting.push(keys.slice(0, half), keys.slice(half))
    else if (mayPass) this.waiting.push(keys)
    else this.#refuse(keys[0], error)
    return !mayPass
  }

  #refuse(key: string, error: unknown): void {
    this.refused.push(key)
    this.refusal ??= error
  }
}

function isAbout({ left }: PartialDelete, keys: readonly string[]): boolean {
  const sent = new Set(keys)
  return [...left.failed.keys(), ...left.untried].every(key => sent.has(key))
}

function isClosed(error: unknown): boolean {
  return error instanceof MetastoreError && error.code === 'CLOSED'
}
