/**
 * Deletes objects whose keys may be written again: checkpoints, claims, cluster.json and their
 * copies. A request that timed out may still arrive, and must not hit the later object.
 *
 * Invariants
 *  1. A delete is conditional if the bucket has just passed a probe, because a server may ignore
 *     the condition. Only a task that has something to delete probes.
 *  2. Otherwise a fence reserves the name. The deleter puts the fence, and then checks the object's
 *     version. A creator finds the key free, and then lists the fences (main/bootstrap/
 *     retirement-fences.ts). So at least one of them sees the other.
 *  3. A fence is also needed if the same bytes may be put back and would get the same version, as
 *     with the ETags of S3.
 *  4. After an attempt with an unknown outcome the fence stays, and lapses after PROBE_MS.
 *  5. A bucket that rejects the fence, for example because it is full, does not stop the delete.
 */
import { randomUUID } from 'node:crypto'
import { checkpointFencePrefix, PROBE_PREFIX } from '../../codec/bucket/bucket-layout.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import { sleep } from '../clock.ts'
import { deleteKeys } from './delete-keys.ts'
import type { CallOptions, DeleteAnswer, ObjectStore } from './object-store.ts'
import { isRetryable, type RetryOptions, withRetry } from './retry.ts'

/** The name of a fence that covers all files of a cluster. No checkpoint has it. */
export const WHOLE_CLUSTER = ''

/** A probe that fails only costs a fence, so it does not wait for a whole deadline. */
const PROBE_ATTEMPTS_MAX = 3
/** Google and R2 may throttle a key for so long after a write. */
const THROTTLE_MS = 1000
const INSUFFICIENT_STORAGE = 507

export interface GuardedDelete {
  readonly clusterId: string
  /** The checkpoint's name, or WHOLE_CLUSTER. */
  readonly name: string
  /** They are deleted in this order. Without a version, any version that an attempt finds. */
  readonly objects: readonly { readonly key: string; readonly version?: string }[]
  /** Whether the same bytes may be put back. */
  readonly mayReturn?: boolean
  /** Nothing is deleted if this key exists once the fence is there. */
  readonly unless?: string
}

/** The later objects that a conditional delete spares. */
type Spared = 'none' | 'other bytes' | 'all'

/** The deletes of one task. */
export class GuardedDeletes {
  readonly #bucket: ObjectStore
  readonly #options: RetryOptions
  #spared: Promise<Spared> | undefined

  constructor(bucket: ObjectStore, options: RetryOptions) {
    this.#bucket = bucket
    this.#options = options
  }

  /**
   * Leaves an object that has another version.
   * @returns how many objects it has deleted
   * @throws as withRetry(), at the first object that stays
   */
  async remove({ clusterId, name, objects, mayReturn, unless }: GuardedDelete): Promise<number> {
    this.#spared ??= this.#probe(mayReturn === true)
    const spared = await this.#spared
    const needsFence = spared === 'none' || (mayReturn && spared !== 'all')
    const fence = needsFence ? await this.#putFence(clusterId, name) : undefined
    const sent = { inFlight: 0 }
    try {
      if (unless && (await this.#retry(call => this.#bucket.head(unless, call)))) return 0
      let count = 0
      for (const object of objects) {
        if (await this.#removeOne(object, spared !== 'none', sent)) count++
      }
      return count
    } finally {
      if (fence !== undefined && sent.inFlight === 0) await this.#tidy([fence])
    }
  }

  /** @param sent counts the requests that may still arrive */
  #removeOne(
    { key, version }: GuardedDelete['objects'][number],
    isConditional: boolean,
    sent: { inFlight: number },
  ): Promise<boolean> {
    const bucket = this.#bucket
    let wasSent = false
    return this.#retry(async call => {
      const found = (await bucket.head(key, call))?.version
      if (found === undefined || found !== (version ?? found)) return wasSent
      // withRetry() may have abandoned this attempt, and the fence may be gone.
      call.signal.throwIfAborted()
      wasSent = true
      sent.inFlight++
      let answer: DeleteAnswer | undefined
      try {
        if (isConditional) answer = await bucket.deleteIfMatch?.(key, found, call)
        else await bucket.delete([key], call)
      } catch (error) {
        if (isRefusal(error)) sent.inFlight--
        throw error
      }
      sent.inFlight--
      if (answer === 'changed' && version === undefined) throw new Error(`${key} keeps changing`)
      return answer !== 'changed'
    })
  }

  /** @returns its key; undefined by invariant 5 */
  async #putFence(clusterId: string, name: string): Promise<string | undefined> {
    const key = checkpointFencePrefix(clusterId, name) + randomUUID()
    const options = { ...this.#options, isRetryable: mayPass }
    try {
      await withRetry(options, signal =>
        this.#bucket.put(key, Uint8Array.of(0), { ifNoneMatch: true, signal }),
      )
      return key
    } catch (error) {
      if (isRefusal(error) || isFull(error)) return undefined
      throw error
    }
  }

  /**
   * @param mayReturn false: the result is 'other bytes' at best, and no key is put twice
   * @throws if the bucket deletes nothing: scratch objects would pile up in it
   */
  async #probe(mayReturn: boolean): Promise<Spared> {
    const [unused, ...keys] = [0, 1, 2].map(() => `${PROBE_PREFIX}${randomUUID()}-delete`)
    await this.#retry(call => this.#bucket.delete([unused], call))
    if (this.#bucket.deleteIfMatch === undefined) return 'none'
    try {
      return await this.#tryDeletes(keys, mayReturn)
    } catch {
      return 'none'
    } finally {
      await this.#tidy(keys)
    }
  }

  /** Sends deletes with the version of one scratch object to it, and to another one. */
  async #tryDeletes([key, otherKey]: readonly string[], mayReturn: boolean): Promise<Spared> {
    const bucket = this.#bucket
    const versionOf = async (key: string): Promise<string | undefined> =>
      (await this.#probeStep(call => bucket.head(key, call)))?.version
    const put = async (key: string, sizeBytes: number): Promise<string | undefined> => {
      const body = new Uint8Array(sizeBytes)
      await this.#probeStep(call => bucket.put(key, body, { ifNoneMatch: true, ...call }))
      return await versionOf(key)
    }
    const [version, other] = [await put(key, 1), await put(otherKey, 2)]
    if (version === undefined || other === undefined) return 'none'
    const survives = async (key: string): Promise<boolean> => {
      await this.#probeStep(async call => await bucket.deleteIfMatch?.(key, version, call))
      return (await versionOf(key)) !== undefined
    }
    if (!(await survives(otherKey))) return 'none'
    if (await survives(key)) return 'none'
    // Only the same key shows whether the same bytes get the same version again.
    const again = mayReturn ? await put(key, 1) : undefined
    return again === undefined || again === version ? 'other bytes' : 'all'
  }

  /** The last attempt comes when a throttled key is free again. */
  async #probeStep<T>(send: (call: CallOptions) => Promise<T>): Promise<T> {
    const attempt = (attemptsMax: number): Promise<T> =>
      withRetry({ ...this.#options, attemptsMax, isRetryable: mayPass }, signal => send({ signal }))
    try {
      return await attempt(PROBE_ATTEMPTS_MAX - 1)
    } catch (error) {
      if (!mayPass(error)) throw error
      await sleep(THROTTLE_MS, this.#options)
      return await attempt(1)
    }
  }

  /** Garbage collection deletes a scratch object that stays. */
  async #tidy(keys: readonly string[]): Promise<void> {
    await deleteKeys(this.#bucket, keys, this.#options)
  }

  #retry<T>(attempt: (call: Required<CallOptions>) => Promise<T>): Promise<T> {
    return withRetry(this.#options, (signal, onProgress) => attempt({ signal, onProgress }))
  }
}

function detailsOf(error: unknown): { isRefusal?: boolean; status?: number } {
  return (error as MetastoreError | undefined)?.details ?? {}
}

function isRefusal(error: unknown): boolean {
  return detailsOf(error).isRefusal === true
}

function isFull(error: unknown): boolean {
  return detailsOf(error).status === INSUFFICIENT_STORAGE
}

function mayPass(error: unknown): boolean {
  return isRetryable(error) && !isFull(error)
}
