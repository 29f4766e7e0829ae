/** The three iterators of abstract-level, over LevelRows. */
import { AbstractIterator, AbstractKeyIterator, AbstractValueIterator } from 'abstract-level'
import type { LevelRows } from './level-rows.ts'

type IteratorClass = new (db: object, options: object, rows: LevelRows<unknown>) => object

/** @param base its type does not describe how to extend it */
function overRows(base: unknown): IteratorClass {
  return class extends (base as new (db: object, options: object) => object) {
    readonly #rows: LevelRows<unknown>

    constructor(db: object, options: object, rows: LevelRows<unknown>) {
      super(db, options)
      this.#rows = rows
    }

    _next(): unknown {
      return this.#rows.next()
    }

    _nextv(size: number): unknown {
      return this.#rows.nextMany(size)
    }

    _seek(target: Buffer): void {
      this.#rows.seek(target)
    }

    _close(): void {
      this.#rows.close()
    }
  }
}

export const EntryIterator: IteratorClass = overRows(AbstractIterator)
export const KeyIterator: IteratorClass = overRows(AbstractKeyIterator)
export const ValueIterator: IteratorClass = overRows(AbstractValueIterator)
