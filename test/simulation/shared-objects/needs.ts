/**
 * Who needs which object, and a bucket that checks each delete against that. The needs come from
 * the extents that readers are shown, never from the rows that collectors go by.
 */
import {
  isRetiredKey,
  objectIdOf,
  originKey,
  shardPrefix,
} from '../../../src/codec/bucket/bucket-layout.ts'
import { decodeRetired } from '../../../src/codec/bucket/retired-file.ts'
import type { CallOptions, PutAnswer, PutOptions } from '../../../src/shared/bucket/object-store.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import type { Site } from '../chains/site.ts'
import { CREATED_AT } from '../nodes/simulation.ts'

export interface Need {
  /** The need ends when the retirement of this cluster is final. */
  readonly clusterId: string
  readonly ids: readonly string[]
  readonly untilMs?: number
}

export class GuardedBucket extends MemoryObjectStore {
  readonly objectIds: Set<string> = new Set()
  /** By who has the need. */
  readonly #needs = new Map<string, Need>()
  readonly #finalIds = new Set<string>()
  readonly #finalShards: string[] = []
  readonly #deletedIds: string[] = []
  readonly #excusedIds = new Set<string>()
  readonly #site: Site

  constructor(site: Site) {
    super(() => CREATED_AT + site.queue.nowMs)
    this.#site = site
  }

  /** Replaces the earlier need of `who`. */
  setNeed(who: string, need: Need): void {
    this.#needs.set(who, need)
    this.#check()
  }

  /** An old dump may list the objects that are deleted by now. */
  excuseDeleted(): void {
    for (const id of this.#deletedIds.splice(0)) this.#excusedIds.add(id)
  }

  /** Deletes the origins of collected shards, as releases before 0.11.0 do. */
  async deleteLoneOrigins(): Promise<void> {
    const gone: string[] = []
    for (const shard of this.#finalShards) {
      if ((await this.list(shardPrefix(shard))).objects.length === 1) gone.push(originKey(shard))
    }
    await this.delete(gone)
  }

  override async put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    const answer = await super.put(key, body, options)
    if (answer !== 'created') return answer
    const id = objectIdOf(key)
    if (id !== undefined) this.objectIds.add(id)
    const note = isRetiredKey(key) ? decodeRetired(body, key) : undefined
    if (note?.isFinal) for (const clusterId of note.clusterIds) this.#finalIds.add(clusterId)
    if (note?.isFinal) this.#finalShards.push(...note.shards)
    return answer
  }

  override async delete(keys: readonly string[], options?: CallOptions): Promise<void> {
    await super.delete(keys, options)
    for (const id of keys.flatMap(key => objectIdOf(key) ?? [])) {
      this.#deletedIds.push(id)
      if (this.objectIds.delete(id)) this.#site.trace(() => `-- ${id} is deleted`)
    }
    this.#check()
  }

  #check(): void {
    const { queue, onDefect } = this.#site
    for (const [who, { clusterId, ids, untilMs = queue.nowMs }] of this.#needs) {
      if (untilMs < queue.nowMs || this.#finalIds.has(clusterId)) continue
      const lost = ids.find(id => !this.objectIds.has(id) && !this.#excusedIds.has(id))
      if (lost !== undefined) onDefect(new Error(`object ${lost} is lost, and ${who} needs it`))
    }
  }
}
