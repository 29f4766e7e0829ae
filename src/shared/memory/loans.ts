/** Prepares a caller's shared memory for a task of an I/O thread (lent-memory.ts). */
import { isSharedArrayBuffer } from 'node:util/types'
import { joinBytes } from './bulk-bytes.ts'
import type { LentPiece } from './lent-memory.ts'
import { LoanCounter } from './returned-memory.ts'

/** Fewer bytes are copied faster than a view on them is posted. */
const LENT_BYTES_MIN = 4096

export function isWorthLending({ buffer, length }: Uint8Array): boolean {
  return length >= LENT_BYTES_MIN && isSharedArrayBuffer(buffer)
}

export class Loans {
  readonly #counter = new LoanCounter()

  /** The pieces that are not worth lending are copied to `body`. */
  ofPut(pieces: readonly Uint8Array[]): {
    body: Uint8Array<ArrayBuffer>
    lent: LentPiece[]
    everLentBytes: number
  } {
    const lent: LentPiece[] = []
    const others: Uint8Array[] = []
    let after = 0
    for (const bytes of pieces) {
      if (isWorthLending(bytes)) {
        lent.push({ after, bytes })
        this.#counter.count(bytes.buffer)
      } else {
        others.push(bytes)
        after += bytes.length
      }
    }
    // Memory from Node's pool of small buffers cannot be transferred.
    const body = Buffer.allocUnsafeSlow(after)
    joinBytes(others, body)
    return { body, lent, everLentBytes: this.#counter.everLentBytes }
  }

  ofGet(into: Uint8Array): { into: Uint8Array; everLentBytes: number } {
    this.#counter.count(into.buffer)
    return { into, everLentBytes: this.#counter.everLentBytes }
  }
}
