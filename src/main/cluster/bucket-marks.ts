/**
 * Reads and writes the objects by which two nodes compare their buckets (net/peer-buckets.ts).
 *
 * Invariant: a scratch object is deleted when its last user has ended, or at close(). If the
 * process or the bucket fails first, garbage collection deletes it like any other probe.
 */
import { randomUUID } from 'node:crypto'
import { claimKey, clusterKey, PROBE_PREFIX } from '../../codec/bucket/bucket-layout.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { decodeClaim } from '../../codec/files/node-file.ts'
import { readJsonBytes } from '../../shared/bucket/bucket-reads.ts'
import type { BucketEvidence } from '../net/peer-buckets.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'

interface Scratch {
  readonly id: string
  readonly put: Promise<unknown>
  users: number
  removal?: Promise<void>
}

export class BucketMarks implements BucketEvidence {
  readonly instance: string | undefined
  readonly #io: IoRunner
  readonly #clusterId: string
  readonly #scratches = new Set<Scratch>()
  /** Users share a put in flight, so a fleet that starts, or waits for an outage, adds few. */
  #putting: Scratch | undefined
  #isClosed = false

  constructor(io: IoRunner, clusterId: string, instance: string | undefined) {
    this.#io = io
    this.#clusterId = clusterId
    this.instance = instance
  }

  async instanceOf(member: number): Promise<string | undefined> {
    const key = claimKey(this.#clusterId, member)
    const bytes = await readJsonBytes(bucketOf(this.#io), key)
    return bytes === null ? undefined : decodeClaim(bytes, key).instance
  }

  async hasScratch(id: string): Promise<boolean> {
    if (await this.#has(scratchKey(id))) return true
    if (await this.#has(clusterKey(this.#clusterId))) return false
    throw new MetastoreError('UNAVAILABLE', `the bucket has lost cluster ${this.#clusterId}`)
  }

  async #has(key: string): Promise<boolean> {
    return (await this.#io.run({ type: 'read', key })) !== null
  }

  async withScratch<T>(use: (id: string) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new MetastoreError('CLOSED', 'the metastore is closed')
    this.#putting ??= this.#put()
    const scratch = this.#putting
    scratch.users++
    try {
      await scratch.put
      return await use(scratch.id)
    } finally {
      if (--scratch.users === 0) void this.#remove(scratch)
    }
  }

  keeps(id: string): boolean {
    return [...this.#scratches].some(one => one.id === id && one.removal === undefined)
  }

  #put(): Scratch {
    const id = randomUUID()
    const put = this.#io
      .run({ type: 'create', key: scratchKey(id), bytes: Uint8Array.of(0) })
      .finally(() => {
        this.#putting = undefined
      })
    const scratch = { id, put, users: 0 }
    this.#scratches.add(scratch)
    return scratch
  }

  /** Never rejects. A put that has failed may have stored its object too. */
  #remove(scratch: Scratch): Promise<void> {
    scratch.removal ??= Promise.allSettled([scratch.put])
      .then(() => this.#io.run({ type: 'remove', keys: [scratchKey(scratch.id)] }))
      .catch(() => {})
      .then(() => void this.#scratches.delete(scratch))
    return scratch.removal
  }

  /** Resolves when the scratch objects are deleted, or the bucket has failed to. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#scratches].map(scratch => this.#remove(scratch)))
  }
}

function scratchKey(id: string): string {
  return `${PROBE_PREFIX}${id}-copy`
}
