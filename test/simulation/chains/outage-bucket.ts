/** A node's way to the bucket, which fails wholly or for tables during an outage. */
import type { PutAnswer, PutOptions } from '../../../src/shared/bucket/object-store.ts'
import { BucketAccess, FAIR_BUCKET } from '../nodes/bucket.ts'

/** With 'no tables' a node can start and ship its tail, but no flush frees its disk. */
export type Outage = 'none' | 'no tables' | 'all'

export class OutageBucket extends BucketAccess {
  #outage: Outage = 'none'
  #upSinceMs = 0

  /** Whether all calls have failed at some time after this one. */
  wasDownAfter(timeMs: number): boolean {
    return this.#outage === 'all' || this.#upSinceMs > timeMs
  }

  setOutage(outage: Outage): void {
    if (this.#outage === 'all') this.#upSinceMs = performance.now()
    this.#outage = outage
    this.weather = { ...FAIR_BUCKET, failedPercent: outage === 'all' ? 100 : 0 }
  }

  override async put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    if (this.#outage === 'no tables' && key.endsWith('.sst')) throw new Error('no room for tables')
    return await super.put(key, body, options)
  }
}
