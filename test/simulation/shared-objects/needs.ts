/**
 * Who needs which object, and a bucket that checks each delete against that. The needs come from
 * the extents that readers are shown, never from the rows that collectors go by.
 */
import { isRetiredKey, objectIdOf } from '../../../src/codec/bucket/bucket-layout.ts'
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

  override async put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    const answer = await super.put(key, body, options)
    if (answer !== 'created') return answer
    const id = objectIdOf(key)
    if (id !== undefined) this.objectIds.add(id)
    const note = isRetiredKey(key) ? decodeRetired(body, key) : undefined
    if (note?.isFinal) for (const clusterId of note.clusterIds) this.#finalIds.add(clusterId)
    return answer
  }

  override async delete(keys: readonly string[], options?: CallOptions): Promise<void> {
    await super.delete(keys, options)
    for (const id of keys.flatMap(key => objectIdOf(key) ?? [])) {
      if (this.objectIds.delete(id)) this.#site.trace(() => `-- ${id} is deleted`)
    }
    this.#check()
  }

  #check(): void {
    const { queue, onDefect } = this.#site
    for (const [who, { clusterId, ids, untilMs = queue.nowMs }] of this.#needs) {
      if (untilMs < queue.nowMs || this.#finalIds.has(clusterId)) continue
      const lost = ids.find(id => !this.objectIds.has(id))
      if (lost !== undefined) onDefect(new Error(`object ${lost} is lost, and ${who} needs it`))
    }
  }
}
