/**
 * The contents of one file in memory, with a page cache that behaves as that of Linux does.
 *
 * - A write is readable at once, and durable when a sync that began after it has succeeded.
 * - A failed sync marks its pages clean without writing them. They stay readable, and no later sync
 *   writes them. They are gone once the cache is: after a power cut, a reboot or an eviction.
 * - A write to any byte of such a page makes the whole page dirty again.
 * - A page takes space from its first write. A page that was lost is a hole, and takes none.
 */

export interface Write {
  readonly position: number
  readonly bytes: Uint8Array
}

export class FakeInode {
  readonly pageBytes: number
  cached: Uint8Array = new Uint8Array(0)
  durable: Uint8Array = new Uint8Array(0)
  unsynced: Write[] = []
  /** Numbers of the pages that take space, now and after a power cut. */
  pages: Set<number> = new Set()
  durablePages: Set<number> = new Set()
  /** Numbers of the pages that count as clean, although the disk lacks their contents. */
  unwritten: Set<number> = new Set()

  constructor(pageBytes: number) {
    this.pageBytes = pageBytes
  }

  /** A file whose contents are durable. */
  static of(pageBytes: number, bytes: Uint8Array): FakeInode {
    const inode = new FakeInode(pageBytes)
    inode.write(bytes, 0, Number.POSITIVE_INFINITY)
    inode.sync(inode.unsynced)
    return inode
  }

  read(into: Uint8Array, position: number): number {
    const part = this.cached.subarray(position, position + into.length)
    into.set(part)
    return part.length
  }

  /** @returns the bytes written: fewer than given if `freePages` are too few */
  write(bytes: Uint8Array, position: number, freePages: number): number {
    const end = this.#allocate(position, position + bytes.length, freePages)
    const copy = new Uint8Array(bytes.subarray(0, end - position))
    this.cached = put(this.cached, position, copy)
    this.#markDirty({ position, bytes: copy })
    return copy.length
  }

  /** Sets the size, durably at once. A file that grows gets a hole. */
  truncate(sizeBytes: number): void {
    const resized = (bytes: Uint8Array): Uint8Array =>
      put(new Uint8Array(sizeBytes), 0, bytes.subarray(0, sizeBytes))
    this.cached = resized(this.cached)
    this.durable = resized(this.durable)
    this.unsynced = this.unsynced
      .filter(({ position }) => position < sizeBytes)
      .map(({ position, bytes }) => ({ position, bytes: bytes.subarray(0, sizeBytes - position) }))
    for (const pages of [this.pages, this.durablePages, this.unwritten]) {
      for (const page of pages) if (page * this.pageBytes >= sizeBytes) pages.delete(page)
    }
  }

  /** Completes a sync. @param covered `unsynced` as it was when the sync began */
  sync(covered: readonly Write[]): void {
    for (const write of this.#take(covered)) {
      this.durable = put(this.durable, write.position, write.bytes)
      for (const page of this.#pagesOf(write)) this.durablePages.add(page)
    }
  }

  /** Fails a sync. @param keep decides for each page whether it has reached the disk anyway */
  failSync(covered: readonly Write[], keep: () => boolean): void {
    const pages = new Set(this.#take(covered).flatMap(write => [...this.#pagesOf(write)]))
    for (const page of pages) {
      if (!keep()) this.unwritten.add(page)
      else {
        this.durable = put(this.durable, page * this.pageBytes, this.#cachedPage(page))
        this.durablePages.add(page)
      }
    }
    // A write that came after the sync had begun keeps its whole page dirty.
    for (const write of this.unsynced.splice(0)) this.#markDirty(write)
  }

  /** Drops the clean pages from the cache, so that reads find what the disk has. */
  evict(): void {
    for (const page of this.unwritten) {
      const position = page * this.pageBytes
      this.#cachedPage(page)
        .fill(0)
        .set(this.durable.subarray(position, position + this.pageBytes))
    }
    this.unwritten.clear()
  }

  copy(): FakeInode {
    return Object.assign(new FakeInode(this.pageBytes), {
      cached: this.cached.slice(),
      durable: this.durable.slice(),
      unsynced: [...this.unsynced],
      pages: new Set(this.pages),
      durablePages: new Set(this.durablePages),
      unwritten: new Set(this.unwritten),
    })
  }

  /** The file after a power cut. `keep` decides for each dirty page of each write. */
  afterPowerCut(keep: () => boolean): FakeInode {
    const { pageBytes } = this
    const found = new FakeInode(pageBytes)
    found.cached = this.durable.slice()
    found.pages = new Set(this.durablePages)
    for (const write of this.unsynced) {
      for (const page of this.#pagesOf(write)) {
        if (!keep()) continue
        const from = Math.max(0, page * pageBytes - write.position)
        const part = write.bytes.subarray(from, (page + 1) * pageBytes - write.position)
        found.cached = put(found.cached, write.position + from, part)
        found.pages.add(page)
      }
    }
    found.durable = found.cached.slice()
    found.durablePages = new Set(found.pages)
    return found
  }

  #markDirty(write: Write): void {
    this.unsynced.push(write)
    if (this.unwritten.size === 0) return
    for (const page of this.#pagesOf(write)) {
      if (!this.unwritten.delete(page)) continue
      this.unsynced.push({ position: page * this.pageBytes, bytes: this.#cachedPage(page).slice() })
    }
  }

  /** Removes these writes from `unsynced`, and returns those that no other sync has taken. */
  #take(covered: readonly Write[]): Write[] {
    const last = covered.at(-1)
    return this.unsynced.splice(0, last === undefined ? 0 : this.unsynced.indexOf(last) + 1)
  }

  /** Takes space for [from, to). @returns where that space ends */
  #allocate(from: number, to: number, freePages: number): number {
    let left = freePages
    for (let page = Math.floor(from / this.pageBytes); page * this.pageBytes < to; page++) {
      if (this.pages.has(page)) continue
      if (left-- <= 0) return Math.max(from, page * this.pageBytes)
      this.pages.add(page)
    }
    return to
  }

  #cachedPage(page: number): Uint8Array {
    return this.cached.subarray(page * this.pageBytes, (page + 1) * this.pageBytes)
  }

  *#pagesOf({ position, bytes }: Write): Iterable<number> {
    if (bytes.length === 0) return
    const end = position + bytes.length
    for (let page = Math.floor(position / this.pageBytes); page * this.pageBytes < end; page++) {
      yield page
    }
  }
}

function put(bytes: Uint8Array, position: number, part: Uint8Array): Uint8Array {
  const end = position + part.length
  let result = bytes
  if (end > bytes.length) {
    result = new Uint8Array(end)
    result.set(bytes)
  }
  result.set(part, position)
  return result
}
