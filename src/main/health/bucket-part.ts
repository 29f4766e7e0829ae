/** The way to the bucket, as a part that a checkup examines. */
import { claimKey, clusterKey, PROBE_PREFIX } from '../../codec/bucket/bucket-layout.ts'
import type { FailedWork, WatchedIo } from '../threads/watched-io.ts'
import type { Pace, Part } from './part.ts'

/** Some services allow one put a second to a key. */
const SCRATCH_KEYS = 8

export class BucketPart implements Part {
  readonly name = 'bucket'
  readonly attempts = 3
  readonly isInOrder = false
  readonly isCostly = true
  readonly #io: WatchedIo
  readonly #pace: Pace
  readonly #prefix: string
  /** An object that exists. A bucket may refuse those, and still say that another is missing. */
  readonly #existingKey: string
  readonly #claimKey: string
  readonly #undeleted = new Set<string>()
  #count = 0

  constructor(io: WatchedIo, pace: Pace, clusterId: string, nodeId: number) {
    this.#io = io
    this.#pace = pace
    this.#prefix = `${PROBE_PREFIX}${clusterId}-${nodeId}-`
    this.#existingKey = clusterKey(clusterId)
    this.#claimKey = claimKey(clusterId, nodeId)
    // The tasks of open() have waited for threads to start.
    io.forget()
  }

  get failed(): FailedWork {
    return this.#io.failed
  }

  look(): boolean {
    return this.#io.worstMs >= this.#pace.unitMs
  }

  /** Puts and gets, since a node may be refused only one of them; and repeats the failed work. */
  async attempt(failed: FailedWork = this.failed): Promise<void> {
    const { key = this.#existingKey, tidies, lacksClaim } = failed
    const { unwatched } = this.#io
    if (lacksClaim && (await unwatched.run({ type: 'read', key: this.#claimKey })) === null) {
      throw new Error(`the bucket lacks ${this.#claimKey}`)
    }
    const scratch = `${this.#prefix}${this.#count++ % SCRATCH_KEYS}`
    const put = unwatched.run({ type: 'overwrite', key: scratch, bytes: Uint8Array.of(0) })
    const removal = put.then(async () => {
      const keys = [...this.#undeleted.add(scratch)]
      await unwatched.run({ type: 'remove', keys, priority: tidies ? 'write' : 'upkeep' })
      for (const deleted of keys) this.#undeleted.delete(deleted)
    })
    // A failed put may have stored its object too. The next attempt or probe deletes what stays.
    removal.catch(() => this.#undeleted.add(scratch))
    const get = unwatched.run({ type: 'reach', makesDirectory: false, key })
    const tidying = tidies ? [removal, unwatched.run({ type: 'keys', prefix: this.#prefix })] : []
    await Promise.all([put, get, ...tidying])
  }

  acquit(): void {
    this.#io.forget()
  }

  /** An object that no member can read must not fail the trials for ever. */
  share(): void {
    this.#io.failed = {}
  }

  /** An attempt also waits for an I/O thread that is at work. */
  graceMs(): number {
    return this.#pace.unitMs * (this.#io.busyThreads() > 0.5 ? 2 : 0.5)
  }

  symptom(): string {
    return 'its requests to the bucket fail or take too long'
  }
}
