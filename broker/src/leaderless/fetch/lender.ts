/**
 * Lends views on the cache to callers. A view keeps its whole buffer in memory, and a client may
 * read slowly. So the lent buffers have a limit, beyond which callers get copies.
 */
import { hold, release } from '../../memory/buffer-pool.ts'
import { copyOf } from '../stored-batches.ts'

export class Lender {
  /** The number of views on each buffer. */
  readonly #views = new WeakMap<ArrayBufferLike, number>()
  #leftBytes: number

  constructor(sizeBytesMax: number) {
    this.#leftBytes = sizeBytesMax
  }

  /** @param loan gets the view, unless the result is a copy */
  lend(view: Buffer, loan: Buffer[]): Buffer {
    const { buffer } = view
    const count = this.#views.get(buffer) ?? 0
    if (count === 0) {
      if (buffer.byteLength > this.#leftBytes) return copyOf([view])
      this.#leftBytes -= buffer.byteLength
    }
    this.#views.set(buffer, count + 1)
    hold(view)
    loan.push(view)
    return view
  }

  /** Empties the loan, so a second call does nothing. */
  takeBack(loan: Buffer[]): void {
    for (const view of loan.splice(0)) {
      const count = (this.#views.get(view.buffer) as number) - 1
      this.#views.set(view.buffer, count)
      if (count === 0) this.#leftBytes += view.buffer.byteLength
      release(view)
    }
  }
}
