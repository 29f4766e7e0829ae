/**
 * A caller's shared memory on an I/O thread: the pieces of a put, or the target of a get.
 *
 * Invariants
 *  1. When a task ends, nothing on its thread uses the memory any more: neither a request that was
 *     abandoned, nor a read of the system.
 *  2. A target has one writer at a time, the store of the newest attempt.
 *  3. A store never sees the pieces of a put, only a joined copy.
 */

import { copyBytes } from './bulk-bytes.ts'

/** Bytes of an object that lie in shared memory. */
export interface LentPiece {
  /** The piece follows so many of the object's other bytes. */
  readonly after: number
  readonly bytes: Uint8Array
}

/** The memory of a get, for one attempt. */
export class GetTarget {
  readonly #memory: Uint8Array
  #isRevoked = false
  #reading: Promise<unknown> | undefined

  constructor(memory: Uint8Array) {
    this.#memory = memory
  }

  /** @throws after revoke(); RangeError when the bytes do not fit */
  write(bytes: Uint8Array, at: number): void {
    this.#expectLent()
    copyBytes(bytes, this.#memory, at)
  }

  /** Lets the system write the memory, one read at a time. @throws after revoke() */
  readBy<T>(read: (memory: Uint8Array) => Promise<T>): Promise<T> {
    this.#expectLent()
    const reading = read(this.#memory)
    this.#reading = reading
    return reading
  }

  /** The first bytes of the memory. */
  filled(sizeBytes: number): Uint8Array {
    return this.#memory.subarray(0, sizeBytes)
  }

  /** Resolves when nothing writes the memory through this target any more. */
  async revoke(): Promise<void> {
    this.#isRevoked = true
    // The failure of a read goes to the caller of readBy().
    await this.#reading?.catch(() => {})
  }

  #expectLent(): void {
    if (this.#isRevoked) throw new Error('the get has ended')
  }
}

/** Lends the memory of a get to its attempts, one after the other. */
export class TargetLoan {
  readonly #memory: Uint8Array
  #target: GetTarget | undefined
  /** Resolves when all targets before #target are revoked. */
  #revoked: Promise<unknown> | undefined

  constructor(memory: Uint8Array) {
    this.#memory = memory
  }

  /** The target of the next attempt. */
  async next(): Promise<GetTarget> {
    const target = new GetTarget(this.#memory)
    const ending = this.end()
    this.#target = target
    await ending
    return target
  }

  /** Resolves when no attempt so far writes the memory any more. */
  async end(): Promise<void> {
    this.#revoked = Promise.all([this.#revoked, this.#target?.revoke()])
    await this.#revoked
  }
}

/** Fills `body` with the lent pieces, and between them the other bytes of the object. */
export function joinLent(others: Uint8Array, lent: readonly LentPiece[], body: Uint8Array): void {
  let [taken, at] = [0, 0]
  for (const { after, bytes } of lent) {
    copyBytes(others.subarray(taken, after), body, at)
    at += after - taken
    taken = after
    copyBytes(bytes, body, at)
    at += bytes.length
  }
  copyBytes(others.subarray(taken), body, at)
}
