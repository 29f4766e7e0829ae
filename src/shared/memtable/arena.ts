/**
 * A bump allocator over one SharedArrayBuffer, in 32-bit words. One thread allocates; any thread
 * reads. Nothing is freed but the whole arena. Its size is fixed, because growable buffers are
 * three times slower to read.
 *
 * Word 0 is never allocated: the address 0 means "nothing".
 */
export class Arena {
  readonly words: Uint32Array
  /** The same memory for Atomics, which need signed words. */
  readonly atomics: Int32Array
  readonly bytes: Uint8Array
  /** The same memory, for copies. */
  readonly data: DataView
  /** So many of the free words are promised to the rows of a batch. Writer only. */
  promisedWords = 0
  readonly #usedWord: number
  #used: number

  /**
   * @param usedWord the address of the number of words used
   * @param reservedWords words at the start that are not allocated
   * @param sizeBytes of the memory's beginning that may be allocated
   */
  constructor(
    memory: SharedArrayBuffer,
    usedWord: number,
    reservedWords: number,
    sizeBytes: number = memory.byteLength,
  ) {
    this.words = new Uint32Array(memory, 0, sizeBytes / 4)
    this.atomics = new Int32Array(memory)
    this.bytes = new Uint8Array(memory)
    this.data = new DataView(memory)
    this.#usedWord = usedWord
    this.#used = Math.max(this.words[usedWord], reservedWords)
  }

  /** The address of `count` zeroed words, or 0 when they do not fit. Writer only. */
  allocate(count: number): number {
    const at = this.#used
    if (at + count > this.words.length) return 0
    this.#used = at + count
    this.words[this.#usedWord] = this.#used
    return at
  }

  get freeWords(): number {
    return this.words.length - this.#used
  }

  /** Words that lanes and hash tables may take. */
  get spareWords(): number {
    return this.freeWords - this.promisedWords
  }

  /** Other threads may see an old number. */
  get usedBytes(): number {
    return this.words[this.#usedWord] * 4
  }
}
