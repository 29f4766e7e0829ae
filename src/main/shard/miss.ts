/** What a search on the calling thread returns when it lacks something for its result. */

import type { BlockPlace } from '../../codec/table/index-page.ts'
import type { PackQuery } from '../../shared/tables/load-ring.ts'
import type { TableMemory } from '../../shared/tables/table-memory.ts'
import type { Trail } from '../../shared/view/extent-trail.ts'

export class Miss {
  /** Keeps other objects from passing as a Miss in type checks. */
  declare protected readonly isMiss: true
}

/**
 * The read needs more than local files have, or is too long for the calling thread, or a write in
 * flight may change its result.
 */
export const NEEDS_WORKER: Miss = new Miss()

/** The read needs a block that the cache lacks, and that the local file may have. */
export class MissedBlock extends Miss {
  readonly memory: TableMemory
  readonly number: number
  readonly place: BlockPlace

  constructor(memory: TableMemory, number: number, place: BlockPlace) {
    super()
    this.memory = memory
    this.number = number
    this.place = place
  }
}

/** The lookup's extent is in a pack that can be read without its block (pack-reads.ts). */
export class MissedPack extends Miss implements PackQuery {
  readonly memory: TableMemory
  readonly offset: number
  readonly storedBytes: number
  readonly baseOffset: number
  readonly wanted: number
  readonly trail: Trail

  constructor(memory: TableMemory, pack: number, wanted: number, trail: Trail) {
    super()
    this.trail = trail
    this.memory = memory
    this.offset = memory.packOffset(pack)
    this.storedBytes = memory.packs.lengthOf(pack)
    this.baseOffset = memory.packs.baseOffsetOf(pack)
    this.wanted = wanted
  }
}
