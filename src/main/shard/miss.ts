/** What a search on the calling thread returns when it lacks something for its result. */
import type { BlockPlace } from '../../codec/table/index-page.ts'
import type { TableMemory } from '../../shared/tables/table-memory.ts'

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
