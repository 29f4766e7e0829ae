/**
 * Further rows of the registry, such as users. They share its version, its copy in memory and its
 * shipping. Brokers of earlier releases pass over them.
 */
import type { RowFormat } from './rows.ts'

export interface RowChange {
  readonly key: string
  /** undefined: the row is deleted. */
  readonly value: Uint8Array | undefined
}

export interface TableKind<T> {
  /** All keys of the table begin with this, and no other key does. */
  readonly prefix: string
  readonly format: RowFormat<T>
}

/** Writes the rows that `edit` gives for a current copy. */
type Write = (edit: () => RowChange[]) => Promise<void>

export class RowTable<T> {
  /** Grows with each row that changes. */
  revision = 0
  /** Called after each row that has changed, whichever broker has written it. */
  onChanged: () => void = () => {}
  readonly #kind: TableKind<T>
  readonly #write: Write
  readonly #rows = new Map<string, T>()

  constructor(kind: TableKind<T>, write: Write) {
    this.#kind = kind
    this.#write = write
  }

  /** By their keys without the prefix. A row stays the same object until it changes. */
  get rows(): ReadonlyMap<string, T> {
    return this.#rows
  }

  /**
   * Changes rows with one write, and does not wait for the bucket to have it.
   * @param edit gives the new rows, undefined for a deletion. It sees current `rows`, may be called
   *   again, and may throw
   * @throws KafkaError REQUEST_TIMED_OUT: the change may have been made, or not
   */
  change(edit: () => readonly (readonly [key: string, row: T | undefined])[]): Promise<void> {
    const { prefix, format } = this.#kind
    return this.#write(() =>
      edit().map(([key, row]) => ({
        key: prefix + key,
        value: row === undefined ? undefined : format.encode(row),
      })),
    )
  }

  /** Takes over a row of the copy, if it belongs to this table. @throws NEWER_FORMAT */
  apply({ key, value }: RowChange): void {
    const { prefix, format } = this.#kind
    if (!key.startsWith(prefix)) return
    if (value === undefined) this.#rows.delete(key.slice(prefix.length))
    else this.#rows.set(key.slice(prefix.length), format.decode(value))
    this.revision++
    this.onChanged()
  }
}

/** The rows that the registry itself does not read. A table decodes its own at first use. */
export class RowTables {
  readonly #values = new Map<string, Buffer>()
  readonly #tables = new Map<TableKind<unknown>, RowTable<unknown>>()

  /** @throws NEWER_FORMAT */
  apply({ key, value: given }: RowChange): void {
    const known = this.#values.get(key)
    if (given === undefined ? known === undefined : known?.equals(given)) return
    // Decoded rows have views on the value, which must not keep a whole answer of the metastore.
    const value = given && Buffer.from(given)
    for (const table of this.#tables.values()) table.apply({ key, value })
    if (value === undefined) this.#values.delete(key)
    else this.#values.set(key, value)
  }

  /** @throws NEWER_FORMAT */
  of<T>(kind: TableKind<T>, write: Write): RowTable<T> {
    const known = this.#tables.get(kind)
    if (known !== undefined) return known as RowTable<T>
    const table = new RowTable(kind, write)
    for (const [key, value] of this.#values) table.apply({ key, value })
    this.#tables.set(kind, table as RowTable<unknown>)
    return table
  }
}
