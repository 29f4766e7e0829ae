/** The memory that a memtable's writer copies rows from. A new DataView costs more than a row. */
export class RowSource {
  /** All of the buffer. */
  view: DataView = new DataView(new ArrayBuffer(0))
  /** Where the bytes of the last show() begin in `view`. */
  start = 0
  #bytes: Uint8Array | undefined

  show(bytes: Uint8Array): this {
    if (bytes === this.#bytes) return this
    this.#bytes = bytes
    this.start = bytes.byteOffset
    if (bytes.buffer !== this.view.buffer) this.view = new DataView(bytes.buffer)
    return this
  }
}
