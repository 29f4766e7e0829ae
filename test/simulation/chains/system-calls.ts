/** The calls of one process on its volume, with the names and arguments of those of node:fs. */
import { constants } from 'node:fs'
import type { FakeInode } from '../../support/fake-inode.ts'
import { Directory, type Entry, fail, type Volume } from './volume.ts'

/** Each process sees its own volume here. */
export const MOUNT_POINT = '/simulated'
/** Far above the descriptors of real files. */
export const FIRST_DESCRIPTOR = 1_000_000

const { O_APPEND, O_CREAT, O_EXCL, O_TRUNC, O_DSYNC } = constants
const FLAGS: Record<string, number> = {
  r: 0,
  w: O_CREAT | O_TRUNC,
  wx: O_CREAT | O_EXCL,
  a: O_CREAT | O_APPEND,
}

interface OpenFile {
  readonly entry: Entry
  readonly path: string
  readonly flags: number
}

interface Options {
  readonly recursive?: boolean
  readonly force?: boolean
  readonly withFileTypes?: boolean
  readonly bigint?: boolean
  readonly encoding?: BufferEncoding
  readonly flag?: string
}

export class SystemCalls {
  readonly #volume: Volume
  readonly #files = new Map<number, OpenFile>()
  #nextDescriptor = FIRST_DESCRIPTOR

  /** The files of the previous process are closed. */
  constructor(volume: Volume) {
    this.#volume = volume
    volume.opened.length = 0
  }

  pathOf(target: string | number): string {
    return typeof target === 'string' ? target : (this.#files.get(target)?.path ?? '')
  }

  syncsWrites(fd: number): boolean {
    return (this.#file(fd).flags & O_DSYNC) !== 0
  }

  /** Takes the place of a sync that fails. The names in a directory stay as they are: not durable. */
  failSync(fd: number, keep: () => boolean): void {
    const { entry } = this.#file(fd)
    if (!(entry instanceof Directory)) entry.failSync(entry.unsynced, keep)
  }

  open(path: string, mode: string | number = 'r'): number {
    const flags = typeof mode === 'number' ? mode : FLAGS[mode.replace('+', '')]
    const found = this.#volume.find(inner(path))
    if (found === undefined && !(flags & O_CREAT)) fail('ENOENT')
    if (found !== undefined && flags & O_EXCL) fail('EEXIST')
    const entry = found ?? this.#volume.createFile(inner(path))
    if (flags & O_TRUNC) asFile(entry).truncate(0)
    this.#volume.opened.push(entry)
    this.#files.set(this.#nextDescriptor, { entry, path, flags })
    return this.#nextDescriptor++
  }

  close(fd: number): void {
    const { opened } = this.#volume
    opened.splice(opened.indexOf(this.#file(fd).entry), 1)
    this.#files.delete(fd)
  }

  read(fd: number, into: Uint8Array, at: number, length: number, position: number): number {
    return asFile(this.#file(fd).entry).read(into.subarray(at, at + length), position)
  }

  write(fd: number, bytes: Uint8Array, at: number, length: number, position: number): number {
    const { entry, flags } = this.#file(fd)
    const inode = asFile(entry)
    const start = flags & O_APPEND ? inode.cached.length : position
    return this.#volume.write(inode, bytes.subarray(at, at + length), start)
  }

  fsync(fd: number): void {
    const { entry } = this.#file(fd)
    if (entry instanceof Directory) entry.sync()
    else entry.sync(entry.unsynced)
  }

  fdatasync(fd: number): void {
    this.fsync(fd)
  }

  ftruncate(fd: number, sizeBytes = 0): void {
    asFile(this.#file(fd).entry).truncate(sizeBytes)
  }

  fstat(fd: number, options?: Options): object {
    return statsOf(this.#file(fd).entry, options)
  }

  stat(path: string, options?: Options): object {
    return statsOf(this.#volume.get(inner(path)), options)
  }

  statfs(): object {
    const { sizeBytes, usedBytes, pageBytes, filesMax, fileCount } = this.#volume
    const bavail = Math.floor((sizeBytes - usedBytes) / pageBytes)
    const inodes = { files: filesMax, ffree: filesMax - fileCount }
    return { bsize: pageBytes, blocks: sizeBytes / pageBytes, bavail, ...inodes }
  }

  exists(path: string): boolean {
    return this.#volume.find(inner(path)) !== undefined
  }

  readFile(target: string | number, options?: Options | BufferEncoding): Buffer | string {
    const entry =
      typeof target === 'number' ? this.#file(target).entry : this.#volume.get(inner(target))
    const bytes = Buffer.from(asFile(entry).cached)
    const encoding = typeof options === 'string' ? options : options?.encoding
    return encoding === undefined ? bytes : bytes.toString(encoding)
  }

  writeFile(target: string | number, contents: Uint8Array | string, options?: Options): void {
    const bytes = typeof contents === 'string' ? Buffer.from(contents) : contents
    const fd = typeof target === 'number' ? target : this.open(target, options?.flag ?? 'w')
    try {
      for (let at = 0; at < bytes.length; ) at += this.write(fd, bytes, at, bytes.length - at, at)
    } finally {
      if (fd !== target) this.close(fd)
    }
  }

  readdir(path: string, options: Options = {}): unknown[] {
    const directory = this.#volume.get(inner(path))
    if (!(directory instanceof Directory)) fail('ENOTDIR')
    return Array.from(directory.entries).flatMap(([name, entry]) => {
      const isEntered = options.recursive && entry instanceof Directory
      const below = isEntered ? this.readdir(`${path}/${name}`, options) : []
      if (options.withFileTypes) return [{ name, parentPath: path, ...statsOf(entry) }, ...below]
      return [name, ...below.map(rest => `${name}/${rest}`)]
    })
  }

  mkdir(path: string, options: Options = {}): void {
    if (options.recursive) {
      if (this.exists(path)) return
      this.mkdir(path.slice(0, path.lastIndexOf('/')), options)
    }
    this.#volume.makeDirectory(inner(path))
  }

  mkdtemp(prefix: string): string {
    let number = 0
    while (this.exists(prefix + number)) number++
    this.mkdir(prefix + number)
    return prefix + number
  }

  rename(from: string, to: string): void {
    this.#volume.rename(inner(from), inner(to))
  }

  unlink(path: string): void {
    asFile(this.#volume.get(inner(path)))
    this.#volume.remove(inner(path))
  }

  rm(path: string, options: Options = {}): void {
    const entry = this.#volume.find(inner(path))
    if (entry === undefined && options.force) return
    if (entry instanceof Directory) {
      if (!options.recursive) fail('EISDIR')
      for (const name of [...entry.entries.keys()]) this.rm(`${path}/${name}`, options)
    }
    this.#volume.remove(inner(path))
  }

  #file(fd: number): OpenFile {
    return this.#files.get(fd) ?? fail('EBADF')
  }
}

function inner(path: string): string {
  return path.slice(MOUNT_POINT.length + 1).replace(/\/$/, '')
}

function asFile(entry: Entry): FakeInode {
  return entry instanceof Directory ? fail('EISDIR') : entry
}

/** Nothing copies a volume, so all files may have the same identity. */
function statsOf(entry: Entry, options?: Options): object {
  const isDirectory = entry instanceof Directory
  const size = isDirectory ? 0 : entry.cached.length
  const blocks = isDirectory ? 0 : Math.ceil((entry.pages.size * entry.pageBytes) / 512)
  const of = options?.bigint ? BigInt : Number
  return {
    ...{ size: of(size), blocks: of(blocks), dev: of(1), ino: of(1), birthtimeNs: 1n },
    isDirectory: () => isDirectory,
    isFile: () => !isDirectory,
  }
}
