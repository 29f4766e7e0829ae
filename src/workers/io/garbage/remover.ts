/** Deletes the garbage of one task, and goes on past objects that stay. */
import { type StuckGarbage, stuckGarbage } from '../../../shared/bucket/stuck-garbage.ts'
import type { BucketAccess, BucketObject } from '../bucket-access.ts'

export class Remover {
  /** Of the objects that are gone. */
  sizeBytes = 0
  /** The first objects that stay. */
  stuck: StuckGarbage | undefined
  readonly #bucket: BucketAccess
  readonly #isDryRun: boolean

  constructor(bucket: BucketAccess, isDryRun: boolean) {
    this.#bucket = bucket
    this.#isDryRun = isDryRun
  }

  /** @returns those that are gone; in a dry run, all */
  async remove(objects: readonly BucketObject[]): Promise<BucketObject[]> {
    const undeleted = this.#isDryRun
      ? null
      : await this.#bucket.tryDelete(objects.map(({ key }) => key))
    if (undeleted !== null) this.stuck ??= stuckGarbage(undeleted)
    const staying = new Set(undeleted?.keys)
    const gone = objects.filter(({ key }) => !staying.has(key))
    for (const { sizeBytes } of gone) this.sizeBytes += sizeBytes
    return gone
  }

  /** Notes that the garbage at this key or prefix stays. */
  failed(key: string, error: unknown): void {
    this.stuck ??= stuckGarbage({ keys: [key], error })
  }
}
