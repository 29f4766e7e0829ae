/**
 * A read replica's lease on one shard (lease-file.ts): until it expires, collection keeps the
 * manifest that it names, every newer one, and their tables.
 *
 * Invariants
 *  1. Before the committed pointer is read, the bucket has a lease that keeps the manifest which
 *     the pointer names.
 *  2. The lease names a newer manifest only after that one is installed: until then reads use the
 *     tables of the one before.
 */

import { leaseKey } from '../../codec/bucket/bucket-layout.ts'
import { encodeLease } from '../../codec/bucket/lease-file.ts'
import type { ManifestName } from '../../codec/bucket/manifest.ts'
import { clock } from '../../shared/clock.ts'
import { Slots } from '../base/slots.ts'
import { type FormatLimit, writerOf } from '../options/format-limit.ts'
import type { IoRunner } from '../threads/io-pool.ts'

export interface ShardLeaseOptions extends FormatLimit {
  readonly io: IoRunner
  /** UUID. */
  readonly shard: string
  readonly readerId: string
  readonly leaseMs: number
}

export class ShardLease {
  readonly #options: ShardLeaseOptions
  /** The manifest that the lease names; null keeps all that the shard has. */
  #manifest: ManifestName | null = null
  /** 0 before the first write. */
  #expiresAt = 0
  /** When the lease was written, by the monotonic clock. */
  #writtenAt = 0
  /** Whether the lease may be in the bucket: a write that failed may still arrive. */
  #wasWritten = false
  #isReleased = false
  /** One write at a time, so that the last one counts. */
  readonly #turn = new Slots(1)

  constructor(options: ShardLeaseOptions) {
    this.#options = options
  }

  /** Invariant 1. @param manifest the installed one; null before the first */
  async ensure(manifest: ManifestName | null): Promise<void> {
    // A lease that is valid names this manifest or an older one, and so keeps newer ones as well.
    if (this.#leftMs() * 3 < this.#options.leaseMs) await this.#write(manifest)
  }

  /** The manifest is installed: see invariant 2. */
  async moveTo(manifest: ManifestName): Promise<void> {
    await this.#write(manifest)
  }

  /** Writes the lease again when a third of leaseMs has passed. */
  async renew(): Promise<void> {
    const isDue = this.#wasWritten && this.#leftMs() * 3 <= this.#options.leaseMs * 2
    if (isDue) await this.#write()
  }

  /** Deletes the lease; it is never written again. */
  async release(): Promise<void> {
    this.#isReleased = true
    const { io, shard, readerId } = this.#options
    await this.#turn.run(async () => {
      if (this.#wasWritten) await io.run({ type: 'remove', keys: [leaseKey(shard, readerId)] })
    })
  }

  /** The less of what both clocks say: the wall clock may be set back, but collectors go by it. */
  #leftMs(): number {
    const byAge = this.#writtenAt + this.#options.leaseMs - clock.monotonicMs()
    return Math.min(this.#expiresAt - clock.wallMs(), byAge)
  }

  /** @param named default: the manifest that the lease names when its turn comes */
  async #write(named?: ManifestName | null): Promise<void> {
    const { io, shard, readerId, leaseMs } = this.#options
    await this.#turn.run(async () => {
      if (this.#isReleased) return
      const manifest = named === undefined ? this.#manifest : named
      const expiresAt = clock.wallMs() + leaseMs
      const writtenAt = clock.monotonicMs()
      this.#wasWritten = true
      const bytes = encodeLease({
        readerId,
        shard,
        expiresAt,
        manifest,
        ...writerOf(this.#options),
      })
      await io.run({ type: 'overwrite', key: leaseKey(shard, readerId), bytes })
      this.#manifest = manifest
      this.#expiresAt = expiresAt
      this.#writtenAt = writtenAt
    })
  }
}
