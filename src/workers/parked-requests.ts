/**
 * Requests that wait for a part of a table that is neither in memory nor in the local cache. Such a
 * request is parked, main is asked to fetch the part, and the worker goes on with other requests.
 * When the part has come, the request is run again from its beginning.
 *
 * Invariants
 *  1. A request keeps all parts that were fetched for it until it is answered. So each run gets
 *     further than the one before, whatever the caches drop.
 *  2. No part is fetched twice at the same time: all requests that need it wait for one fetch.
 *  3. A parked read holds up no other request. A parked write holds back the later requests of its
 *     shard, so that calls take effect in the order in which they were made.
 */

import type { Carried } from '../shared/tables/carried.ts'
import type { ColdRead, TableHandle } from '../shared/tables/table-handle.ts'
import type { ShardView } from '../shared/view/shard-view.ts'
import type { AttachedCaller } from './attached-callers.ts'

/** The first miss of a request fetches this much of a table, each further one twice as much. */
const FETCH_BYTES_MIN = 64 * 1024
const FETCH_BYTES_MAX = 1024 * 1024

/** The head of a request (threads/messages.ts). */
export interface Request {
  readonly kind: number
  readonly shard: number
  readonly call: number
  /** Undefined: main. */
  readonly caller: AttachedCaller | undefined
  /** The gate that it needs (threads/shard-words.ts); 0: none. */
  readonly gate: number
}

/** A request that was copied out of the ring. */
export interface ParkedRequest extends Request {
  /** The shard's generation when the request came. */
  readonly generation: number
  /** The arguments. */
  readonly bytes: Uint8Array
  /** The state that a read has begun with. */
  view: ShardView | undefined
  readonly carried: Carried
  /** Misses of blocks so far. */
  misses: number
}

/** A fetch of bytes of a table's file, or of the table's memory when `length` is 0. */
export interface Fetch {
  readonly id: number
  readonly table: TableHandle
  readonly offset: number
  readonly length: number
  readonly isDamaged: boolean
  readonly waiting: ParkedRequest[]
}

export class ParkedRequests {
  readonly #send: (fetch: Fetch, shard: number) => void
  readonly #fetches = new Map<number, Fetch>()
  #lastId = 0

  /** @param send asks main for a fetch */
  constructor(send: (fetch: Fetch, shard: number) => void) {
    this.#send = send
  }

  get count(): number {
    let count = 0
    for (const { waiting } of this.#fetches.values()) count += waiting.length
    return count
  }

  /** Parks a request until the part that it missed has come. */
  park(request: ParkedRequest, cold: ColdRead): void {
    const wanted = partOf(request, cold)
    const known = this.#underWay(cold, wanted)
    if (known !== undefined) {
      known.waiting.push(request)
      return
    }
    const fetch = { id: ++this.#lastId, table: cold.table, ...wanted, waiting: [request] }
    this.#fetches.set(fetch.id, fetch)
    this.#send(fetch, request.shard)
  }

  /** Ends a fetch with its result. @returns the requests to run again, in order */
  arrived(id: number, memory: SharedArrayBuffer): ParkedRequest[] {
    const { table, offset, length, waiting } = this.#take(id)
    const name = table.name
    for (const { carried } of waiting) {
      if (length === 0) carried.addMemory(name, memory)
      else carried.addPart({ name, offset, bytes: new Uint8Array(memory) })
    }
    if (length === 0) table.memory ??= waiting[0].carried.memoryOf(name)
    return waiting
  }

  /** Ends a fetch that failed. @returns the requests to refuse */
  failed(id: number): ParkedRequest[] {
    return this.#take(id).waiting
  }

  #take(id: number): Fetch {
    const fetch = this.#fetches.get(id)
    if (fetch === undefined) throw new Error(`fetch ${id} is not under way`)
    this.#fetches.delete(id)
    return fetch
  }

  #underWay(cold: ColdRead, { offset, length }: Part): Fetch | undefined {
    for (const fetch of this.#fetches.values()) {
      if (fetch.table !== cold.table || fetch.isDamaged !== cold.isDamaged) continue
      if (length === 0 ? fetch.length === 0 : coversStart(fetch, offset)) return fetch
    }
    return undefined
  }
}

type Part = Pick<Fetch, 'offset' | 'length' | 'isDamaged'>

/** Whether a fetch brings the block that begins at `offset`. */
function coversStart(fetch: Fetch, offset: number): boolean {
  return fetch.offset <= offset && offset < fetch.offset + fetch.length
}

function partOf(request: ParkedRequest, { table, block, isDamaged }: ColdRead): Part {
  const memory = table.memory ?? request.carried.memoryOf(table.name)
  if (block < 0 || memory === undefined) return { offset: 0, length: 0, isDamaged }
  const offset = memory.blockOffset(block)
  if (isDamaged) return { offset, length: memory.storedBytes(block), isDamaged }
  const wanted = Math.min(FETCH_BYTES_MAX, FETCH_BYTES_MIN * 2 ** request.misses++)
  let end = block + 1
  while (end < memory.blockCount && memory.blockOffset(end) - offset < wanted) end++
  return { offset, length: memory.blockOffset(end) - offset, isDamaged }
}
