/**
 * A disk in memory that forgets. Writes reach the "page cache" at once and the platter when a sync
 * completes; crashPower() gives the disk that a machine would find afterwards: of each write that no
 * completed sync covers, any subset of its pages; of each creation, rename and removal that no
 * completed directory sync covers, any subset. A disk that has crashed never calls back.
 *
 * Its files fill it, up to `sizeBytes`. A failed sync leaves pages that are readable and never
 * written: fake-inode.ts has the rules.
 */
import { parseSegmentName, segmentName } from '../../src/codec/log/segment-header.ts'
import type { Done, LogFile, LogFiles } from '../../src/main/log/log-files.ts'
import { FakeInode } from './fake-inode.ts'

/** Operations that a test can let fail. */
export type Operation = 'open' | 'write' | 'sync' | 'rename' | 'syncDirectory'

export type DiskOperation = 'write' | 'sync' | 'name'
/** Calls `done` when the operation is to be done. */
export type DiskSchedule = (operation: DiskOperation, done: () => void) => void

type NameChange = (names: Map<string, FakeInode>) => void

export class FakeDisk implements LogFiles {
  /** Smaller than most records, so that a crash tears them. */
  readonly pageBytes: number
  names: Map<string, FakeInode> = new Map()
  durableNames: Map<string, FakeInode> = new Map()
  nameChanges: NameChange[] = []
  syncs = 0
  writes = 0
  openFiles = 0
  isDead = false
  /** Bytes that the pages of all files may take. The disk keeps its size through every crash. */
  sizeBytes: number = Number.POSITIVE_INFINITY
  /** A lower limit that ends with the next crash, as if another program held the rest. */
  capacityBytes: number = Number.POSITIVE_INFINITY
  /** As O_DSYNC: each write includes a sync, which `fault` can fail. It lasts through crashes. */
  syncsWrites = false
  /** Decides for each page of a failed sync whether it has reached the disk anyway. */
  survivesFailedSync: () => boolean = () => false
  /** Reports syncs as done without doing them. */
  isLying = false
  /** Fails the operation that it returns an error for. */
  fault: (operation: Operation, name: string) => Error | null = () => null

  readonly #schedule: DiskSchedule
  /** One entry for each open file. A removed file keeps its space until it is closed. */
  readonly #open: FakeInode[] = []

  /** @param schedule default: every operation is done in the next turn */
  constructor(pageBytes = 64, schedule: DiskSchedule = (_, done) => setImmediate(done)) {
    this.pageBytes = pageBytes
    this.#schedule = schedule
  }

  get segmentCount(): number {
    return [...this.names.keys()].filter(name => parseSegmentName(name) !== null).length
  }

  /** The present name of a segment; if there is none, its name as the newest one. */
  nameOf(sequence: number): string {
    const ended = segmentName(sequence, true)
    return this.names.has(ended) ? ended : segmentName(sequence)
  }

  get usedBytes(): number {
    let pages = 0
    for (const inode of new Set([...this.names.values(), ...this.#open])) pages += inode.pages.size
    return pages * this.pageBytes
  }

  freeBytes(): number {
    return Math.max(0, Math.min(this.sizeBytes, this.capacityBytes) - this.usedBytes)
  }

  async list(): Promise<string[]> {
    return [...this.names.keys()]
  }

  async open(name: string): Promise<LogFile> {
    await this.#turn()
    this.#check('open', name)
    let inode = this.names.get(name)
    if (inode === undefined) {
      const created = new FakeInode(this.pageBytes)
      inode = created
      this.#change(names => names.set(name, created))
    }
    this.openFiles++
    this.#open.push(inode)
    return this.#file(inode)
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#turn()
    this.#check('rename', from)
    const inode = this.names.get(from)
    if (inode === undefined) throw new Error(`no file ${from}`)
    this.#change(names => {
      names.delete(from)
      names.set(to, inode)
    })
  }

  async remove(name: string): Promise<void> {
    await this.#turn()
    this.#change(names => names.delete(name))
  }

  async syncDirectory(): Promise<void> {
    const covered = this.nameChanges.length
    await this.#turn()
    this.#check('syncDirectory', '.')
    for (const change of this.nameChanges.splice(0, covered)) change(this.durableNames)
  }

  /** The disk after a crash of the process alone: it keeps its page cache as it is. */
  crashProcess(): FakeDisk {
    this.isDead = true
    return this.copy()
  }

  /** Another disk with the same state. */
  copy(): FakeDisk {
    const disk = this.#empty()
    const copies = new Map<FakeInode, FakeInode>()
    const copyOf = (inode: FakeInode): FakeInode => {
      const copy = copies.get(inode) ?? inode.copy()
      copies.set(inode, copy)
      return copy
    }
    for (const [name, inode] of this.names) disk.names.set(name, copyOf(inode))
    for (const [name, inode] of this.durableNames) disk.durableNames.set(name, copyOf(inode))
    // One change replaces all pending ones: it sets the present names.
    const names = new Map(disk.names)
    disk.nameChanges = [
      target => {
        target.clear()
        for (const [name, inode] of names) target.set(name, inode)
      },
    ]
    return disk
  }

  /** The disk after a power cut. `keep` decides for each unsynced page and name. */
  crashPower(keep: () => boolean): FakeDisk {
    this.isDead = true
    const disk = this.#empty()
    const names = new Map(this.durableNames)
    for (const change of this.nameChanges) if (keep()) change(names)
    for (const [name, inode] of names) {
      const found = inode.afterPowerCut(keep)
      disk.names.set(name, found)
      disk.durableNames.set(name, found)
    }
    return disk
  }

  /** The disk after an orderly reboot, which writes all dirty pages and no others. */
  reboot(): FakeDisk {
    return this.crashPower(() => true)
  }

  /** Drops the clean pages from the cache, as the kernel may at any time. */
  evict(): void {
    for (const inode of this.names.values()) inode.evict()
  }

  bytesOf(name: string): Uint8Array {
    const inode = this.names.get(name)
    if (inode === undefined) throw new Error(`no file ${name}`)
    return inode.cached
  }

  /** Puts a file on the disk, durable. */
  place(name: string, bytes: Uint8Array): void {
    const inode = FakeInode.of(this.pageBytes, bytes)
    this.names.set(name, inode)
    this.durableNames.set(name, inode)
  }

  #empty(): FakeDisk {
    const { sizeBytes, syncsWrites } = this
    return Object.assign(new FakeDisk(this.pageBytes, this.#schedule), { sizeBytes, syncsWrites })
  }

  #check(operation: Operation, name: string): void {
    const error = this.fault(operation, name)
    if (error !== null) throw error
  }

  /** Writes as much as there is room for. @returns an error if that is not all */
  #write(inode: FakeInode, bytes: Uint8Array, position: number): Error | null {
    const written = inode.write(bytes, position, Math.floor(this.freeBytes() / this.pageBytes))
    return written < bytes.length ? diskFull() : null
  }

  #sync(inode: FakeInode, done: Done): void {
    this.syncs++
    const covered = [...inode.unsynced]
    const error = this.fault('sync', this.#nameOf(inode))
    this.#later('sync', () => {
      if (error !== null) inode.failSync(covered, this.survivesFailedSync)
      else if (!this.isLying) inode.sync(covered)
      done(error)
    })
  }

  #change(change: NameChange): void {
    change(this.names)
    this.nameChanges.push(change)
  }

  async #turn(): Promise<void> {
    await new Promise<void>(resolve => this.#schedule('name', resolve))
    // A dead disk never answers.
    if (this.isDead) await new Promise(() => {})
  }

  #later(operation: DiskOperation, complete: () => void): void {
    this.#schedule(operation, () => {
      if (!this.isDead) complete()
    })
  }

  /** The present name of a file. */
  #nameOf(inode: FakeInode): string {
    for (const [name, named] of this.names) if (named === inode) return name
    return 'removed'
  }

  #file(inode: FakeInode): LogFile {
    return {
      sizeBytes: inode.cached.length,
      syncsWrites: this.syncsWrites,
      write: (bytes, length, position, done) => {
        this.writes++
        const fault = this.fault('write', this.#nameOf(inode))
        const error = fault ?? this.#write(inode, bytes.subarray(0, length), position)
        if (error === null && this.syncsWrites) this.#sync(inode, done)
        else this.#later('write', () => done(error))
      },
      sync: done => this.#sync(inode, done),
      read: async (into, position) => inode.read(into, position),
      readSync: (into, position) => inode.read(into, position),
      close: async () => {
        this.openFiles--
        const at = this.#open.indexOf(inode)
        if (at >= 0) this.#open.splice(at, 1)
      },
    }
  }
}

export function diskFull(code = 'ENOSPC'): Error {
  return Object.assign(new Error(`${code}: no room left on the disk`), { code })
}
