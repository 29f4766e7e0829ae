/**
 * The parts of tables that were fetched for one parked request. The request keeps them until it has
 * no more use for them, so that it finds them even if the caches have dropped them.
 */
import type { TableMemory } from './table-memory.ts'

/**
 * How often one request fetches a block whose checksum is wrong. A bit may flip on the way from the
 * bucket, but hardly twice in the same block: after the second time the object itself is damaged.
 */
const FETCHES_MAX = 2
/** More than a table has blocks and pages. */
const BLOCKS_MAX = 2 ** 22

/** Names a block among those of all tables of this thread. @param block -1: the table's memory */
export function blockId(table: { readonly number: number }, block: number): number {
  return table.number * BLOCKS_MAX + block + 1
}

/** A block as it is stored, which several requests may carry. */
export interface FetchedBlock {
  readonly id: number
  readonly bytes: Uint8Array
  holders: number
}

/** The bytes that all requests of a worker carry. */
export interface CarriedTotal {
  sizeBytes: number
}

export class Carried {
  readonly #total: CarriedTotal
  readonly #memories = new Map<string, TableMemory>()
  readonly #blocks = new Map<number, FetchedBlock>()
  /** The ids of the blocks that the present run has used. */
  readonly #used = new Set<number>()
  /** How often a block was fetched with a wrong checksum, by its id. */
  readonly #failures = new Map<number, number>()

  constructor(total: CarriedTotal = { sizeBytes: 0 }) {
    this.#total = total
  }

  addMemory(memory: TableMemory): void {
    this.#memories.set(memory.name, memory)
  }

  memoryOf(name: string): TableMemory | undefined {
    return this.#memories.get(name)
  }

  addBlock(block: FetchedBlock): void {
    this.#drop(block.id)
    this.#blocks.set(block.id, block)
    if (block.holders++ === 0) this.#total.sizeBytes += block.bytes.length
  }

  /** The stored bytes of a block, if they were fetched. The block is kept for the next run. */
  use(id: number): Uint8Array | undefined {
    const block = this.#blocks.get(id)
    if (block !== undefined) this.#used.add(id)
    return block?.bytes
  }

  /**
   * After a run of a read that goes on where it was: drops the blocks that the run has not used.
   */
  dropUnused(): void {
    for (const id of this.#blocks.keys()) if (!this.#used.has(id)) this.#drop(id)
    this.#used.clear()
  }

  /** The request has ended, or one of its pages. */
  dropAll(): void {
    for (const id of this.#blocks.keys()) this.#drop(id)
  }

  /** Notes that a fetched block is damaged. @returns whether to fetch it again */
  distrust(id: number): boolean {
    const failures = (this.#failures.get(id) ?? 0) + 1
    this.#failures.set(id, failures)
    if (failures < FETCHES_MAX) this.#drop(id)
    return failures < FETCHES_MAX
  }

  #drop(id: number): void {
    const block = this.#blocks.get(id)
    if (block === undefined) return
    this.#blocks.delete(id)
    if (--block.holders === 0) this.#total.sizeBytes -= block.bytes.length
  }
}
