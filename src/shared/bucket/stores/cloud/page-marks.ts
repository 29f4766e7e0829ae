/**
 * Places in listings, for a service or an SDK that cannot begin a listing at a key. Without them,
 * each page would be reached through all pages before it.
 *
 * Invariant: a mark's token begins at its key or before it. The token that follows a page would not
 * do: it skips an object that is put between that page and the next one.
 */

interface PageMark {
  readonly prefix: string
  /** The first key of the page that the token has fetched. */
  readonly key: string
  readonly token: string
}

/** More than the listings that a thread has under way. */
const MARKS_MAX = 64

export class PageMarks {
  readonly #marks: PageMark[] = []

  add(mark: PageMark): void {
    if (this.has(mark.token)) return
    if (this.#marks.push(mark) > MARKS_MAX) this.#marks.shift()
  }

  /** The token that is nearest to `key`, and not beyond it. */
  tokenFor(prefix: string, key: string): string | undefined {
    let best: PageMark | undefined
    for (const mark of this.#marks) {
      if (mark.prefix === prefix && mark.key <= key && mark.key >= (best?.key ?? '')) best = mark
    }
    return best?.token
  }

  has(token: string): boolean {
    return this.#marks.some(mark => mark.token === token)
  }
}
