/** Reads a table block by block, for tests. In src, TableMemory has this role. */
import {
  decodeStoredBlock,
  readTable,
  type TableParts,
  type TableSource,
} from '../../../src/codec/table/table-reader.ts'

export class TableReader {
  readonly name: string
  readonly parts: TableParts
  readonly #source: TableSource

  private constructor(source: TableSource, name: string) {
    this.name = name
    this.parts = readTable(source, name)
    this.#source = source
  }

  static open(source: TableSource, name: string): TableReader {
    return new TableReader(source, name)
  }

  get blockCount(): number {
    return this.parts.index.blockCount
  }

  findBlock(key: Uint8Array): number {
    return this.parts.index.find(key)
  }

  readBlock(i: number): Uint8Array {
    const { index } = this.parts
    const offset = index.offset(i)
    const bytes = this.#source.read(offset, index.storedBytes(i))
    return decodeStoredBlock(bytes, index.rawBytes(i), { file: this.name, block: i, offset })
  }

  mayContainKey(key: Uint8Array): boolean {
    return this.parts.keyFilter?.mayContain(key) ?? true
  }

  mayContainPrefix(prefix: Uint8Array): boolean {
    return this.parts.prefixFilter.mayContain(prefix)
  }
}
