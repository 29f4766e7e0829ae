/**
 * A file system in memory, with the weakest promises that POSIX and Linux make.
 *
 * - The contents of files follow test/support/fake-inode.ts.
 * - A change of a name is durable when its own directory was synced. A power cut keeps any subset of
 *   the other changes, and a directory that loses its name takes its files along.
 * - The files fill it. A removed file keeps its space while it is open. That space is reused only
 *   after the removal is durable: as ext4 does, it commits all names before it reports ENOSPC.
 */
import { FakeInode } from '../../support/fake-inode.ts'

export type Entry = FakeInode | Directory
/** The names that one call sets or removes, all or none. */
type Change = readonly (readonly [name: string, entry: Entry | undefined])[]

export class Directory {
  entries: Map<string, Entry> = new Map()
  #durable = new Map<string, Entry>()
  #pending: Change[] = []

  /** The entries that it has now, or may have after a power cut. */
  get possibleEntries(): Entry[] {
    const pending = this.#pending.flat().flatMap(([, entry]) => entry ?? [])
    return [...this.#durable.values(), ...pending]
  }

  change(change: Change): void {
    apply(change, this.entries)
    this.#pending.push(change)
  }

  sync(): void {
    for (const change of this.#pending.splice(0)) apply(change, this.#durable)
  }

  /** A copy of what a process sees now, in which everything is durable. */
  frozen(): Directory {
    const copy = new Directory()
    for (const [name, entry] of this.entries) {
      const inner =
        entry instanceof Directory ? entry.frozen() : FakeInode.of(entry.pageBytes, entry.cached)
      copy.change([[name, inner]])
    }
    copy.sync()
    return copy
  }

  cutPower(keep: () => boolean): void {
    for (const change of this.#pending.splice(0)) if (keep()) apply(change, this.#durable)
    for (const [name, entry] of this.#durable) {
      if (entry instanceof Directory) entry.cutPower(keep)
      else this.#durable.set(name, Object.assign(entry, entry.afterPowerCut(keep)))
    }
    this.entries = new Map(this.#durable)
  }
}

export class Volume {
  readonly pageBytes: number
  sizeBytes: number = Number.POSITIVE_INFINITY
  /** The number of inodes for files. */
  filesMax: number = Number.POSITIVE_INFINITY
  /** Counts the calls that have failed with ENOSPC. */
  rejections = 0
  /** One item for each descriptor. */
  readonly opened: Entry[] = []
  #root = new Directory()

  constructor(pageBytes: number) {
    this.pageBytes = pageBytes
    // A start would sync the parent of an empty mount point, which is on the real disk.
    this.makeDirectory('lost+found')
    this.#root.sync()
  }

  get usedBytes(): number {
    return this.#bytesOf(this.#files(presentEntries))
  }

  get fileCount(): number {
    return this.#files(presentEntries).size
  }

  /** @param path below the root, without a leading slash */
  find(path: string): Entry | undefined {
    let entry: Entry | undefined = this.#root
    for (const name of path === '' ? [] : path.split('/')) {
      entry = entry instanceof Directory ? entry.entries.get(name) : undefined
    }
    return entry
  }

  get(path: string): Entry {
    return this.find(path) ?? fail('ENOENT')
  }

  makeDirectory(path: string): void {
    if (this.find(path) !== undefined) fail('EEXIST')
    const [directory, name] = this.#placeOf(path)
    directory.change([[name, new Directory()]])
  }

  createFile(path: string): FakeInode {
    const [directory, name] = this.#placeOf(path)
    if (this.#files(possibleEntries).size >= this.filesMax) {
      this.#commitNames()
      if (this.fileCount >= this.filesMax) this.#reject()
    }
    const inode = new FakeInode(this.pageBytes)
    directory.change([[name, inode]])
    return inode
  }

  remove(path: string): void {
    this.get(path)
    const [directory, name] = this.#placeOf(path)
    directory.change([[name, undefined]])
  }

  rename(from: string, to: string): void {
    const entry = this.get(from)
    const [[source, oldName], [target, newName]] = [this.#placeOf(from), this.#placeOf(to)]
    if (source !== target) throw new Error(`a rename between directories is not modelled: ${to}`)
    source.change([
      [oldName, undefined],
      [newName, entry],
    ])
  }

  /** @returns the bytes written. As write(2), it fails only if it can write none */
  write(inode: FakeInode, bytes: Uint8Array, position: number): number {
    let written = 0
    const writeWith = (freeBytes: number): boolean => {
      const freePages = Math.floor(freeBytes / this.pageBytes)
      written += inode.write(bytes.subarray(written), position + written, freePages)
      return written === bytes.length
    }
    if (writeWith(Number.isFinite(this.sizeBytes) ? 0 : this.sizeBytes)) return written
    if (writeWith(this.sizeBytes - this.#bytesOf(this.#files(possibleEntries)))) return written
    this.#commitNames()
    writeWith(this.sizeBytes - this.usedBytes)
    return written > 0 ? written : this.#reject()
  }

  /** `keep` decides for each dirty page, and each change of a name that was not synced. */
  cutPower(keep: () => boolean): void {
    this.#root.cutPower(keep)
  }

  /** @returns a function that sets the volume back to now, for a time when no process runs */
  snapshot(): () => void {
    const root = this.#root.frozen()
    return () => {
      this.#root = root.frozen()
    }
  }

  /** The kernel drops the clean pages from its cache. */
  evict(): void {
    for (const inode of this.#files(presentEntries)) inode.evict()
  }

  /** Each file with the space that it takes, for messages. */
  describe(directory: Directory = this.#root): string {
    const texts = Array.from(directory.entries, ([name, entry]) =>
      entry instanceof Directory
        ? `${name.slice(0, 8)}/{${this.describe(entry)}}`
        : `${name.slice(-16)} ${entry.pages.size * this.pageBytes}`,
    )
    return texts.join(', ')
  }

  #reject(): never {
    this.rejections++
    return fail('ENOSPC')
  }

  #commitNames(directory: Directory = this.#root): void {
    directory.sync()
    for (const entry of directory.entries.values()) {
      if (entry instanceof Directory) this.#commitNames(entry)
    }
  }

  #placeOf(path: string): [Directory, string] {
    const at = path.lastIndexOf('/')
    const directory = this.get(path.slice(0, Math.max(0, at)))
    return directory instanceof Directory ? [directory, path.slice(at + 1)] : fail('ENOTDIR')
  }

  #files(entriesOf: (directory: Directory) => Iterable<Entry>): Set<FakeInode> {
    const files = new Set<FakeInode>()
    const visit = (entry: Entry): void => {
      if (entry instanceof Directory) for (const inner of entriesOf(entry)) visit(inner)
      else files.add(entry)
    }
    for (const entry of [this.#root, ...this.opened]) visit(entry)
    return files
  }

  #bytesOf(files: Iterable<FakeInode>): number {
    let pages = 0
    for (const inode of files) pages += inode.pages.size
    return pages * this.pageBytes
  }
}

/** Throws an error as node:fs does. */
export function fail(code: string): never {
  throw Object.assign(new Error(code), { code })
}

function presentEntries(directory: Directory): Iterable<Entry> {
  return directory.entries.values()
}

function possibleEntries(directory: Directory): Iterable<Entry> {
  return directory.possibleEntries
}

function apply(change: Change, entries: Map<string, Entry>): void {
  for (const [name, entry] of change) {
    if (entry === undefined) entries.delete(name)
    else entries.set(name, entry)
  }
}
