/** The rule that frees objects which are mostly dead, by moving their living extents elsewhere. */
import type { ListedObject } from 'waymark'
import { emptyingJobs, emptyObjects } from './emptying.ts'
import { MINUTE_MS, scaled, type UpkeepParts } from './parts.ts'
import type { Pass } from './pass.ts'
import { batchBytesOf } from './rewritten-objects.ts'
import type { Rule } from './rule.ts'

const PERIOD_MS = 10 * MINUTE_MS
const IN_MEMORY_PERIOD_MS = 10_000
/** An object that has just lost an extent often loses the rest soon. */
const QUIET_MS = 10 * MINUTE_MS
/** After this time, deleted records leave the bucket however few they are. */
const LONG_QUIET_MS = 7 * 24 * 60 * MINUTE_MS
const PAGE_OBJECTS = 10_000

export class Repack implements Rule {
  readonly name = 'repack'
  readonly periodMs: number
  readonly #broker: UpkeepParts
  readonly #quietMs: number

  /** @param isInMemory dead bytes take the memory of the process, so they go within seconds */
  constructor(broker: UpkeepParts, isInMemory: boolean) {
    this.#broker = broker
    this.periodMs = scaled(broker.options, isInMemory ? IN_MEMORY_PERIOD_MS : PERIOD_MS)
    this.#quietMs = isInMemory ? 0 : scaled(broker.options, QUIET_MS)
  }

  async run(pass: Pass): Promise<void> {
    for (const shard of this.#broker.leadership.shards) {
      await pass.attempt(() => this.#repack(pass, shard))
    }
  }

  async #repack(pass: Pass, shard: number): Promise<void> {
    const { store } = this.#broker
    for (let query = {}; !pass.isOver; ) {
      const { objects, endOfStream } = await store.listObjects(
        shard,
        { ...query, limit: PAGE_OBJECTS },
        { consistency: 'stale' },
      )
      const due = objects.filter(object => this.#isDue(object, pass.now))
      for (const some of emptyingJobs(due, pass)) {
        await emptyObjects(this.#broker, pass, shard, some)
      }
      if (endOfStream) return
      query = { after: objects[objects.length - 1].objectId }
    }
  }

  #isDue(object: ListedObject, now: number): boolean {
    const { usedBytes, updatedAt } = object
    const batchBytes = batchBytesOf(object)
    const quietMs = Math.max(0, now - updatedAt)
    if (2 * usedBytes < batchBytes) return quietMs >= this.#quietMs
    return usedBytes < batchBytes && quietMs >= scaled(this.#broker.options, LONG_QUIET_MS)
  }
}
