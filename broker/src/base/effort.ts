/** The limit on the work of one step, in bytes that are read or decoded. */

const KIB = 1024
/** A step on the main thread may cost so much, which takes up to some 20 ms. */
export const STEP_BYTES: number = 4096 * KIB
/** The cost of a record, besides its bytes. */
const RECORD_BYTES = 16
/** A decoder gets at least so much room: zstd needs it for one block. */
const ROOM_BYTES_MIN = 256 * KIB

/** The work may be within its limits, but is too much for the thread that has tried it. */
export class NoRoomError extends Error {
  override readonly name = 'NoRoomError'
}

export class Effort {
  #leftBytes: number
  readonly #roomBytes: number

  /** @param roomBytes the memory for the records of one batch, decompressed */
  constructor(sizeBytes = Number.POSITIVE_INFINITY, roomBytes = sizeBytes) {
    this.#leftBytes = sizeBytes
    this.#roomBytes = roomBytes
  }

  /** The most bytes that the next batch may decode to. */
  get roomBytes(): number {
    return Math.min(this.#roomBytes, Math.max(this.#leftBytes, ROOM_BYTES_MIN))
  }

  /** Call it before the work, where the cost is known. @throws NoRoomError */
  spend(sizeBytes: number): void {
    this.#leftBytes -= sizeBytes
    if (this.#leftBytes < 0) throw new NoRoomError()
  }

  /** For a walk through decoded records. @param count may be false @throws NoRoomError */
  spendOnRecords({ length }: Uint8Array, count: number): void {
    this.spend(length + RECORD_BYTES * Math.max(0, Math.min(count, length)))
  }
}

/** @returns undefined: the work has thrown NoRoomError */
export function ifRoom<T>(work: () => T): { readonly result: T } | undefined {
  try {
    return { result: work() }
  } catch (error) {
    if (error instanceof NoRoomError) return undefined
    throw error
  }
}
