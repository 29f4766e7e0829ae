/**
 * Keeps the end of a directory bucket's disk free of callers' objects. They become garbage only
 * after a flush, so a disk that they have filled completely could never be emptied.
 *
 * Near the reserve, a put is checked before and after it has written its temporary file. So any
 * number of threads and processes leave the reserve free. Far from it, few puts are checked.
 */
import { statfsSync } from 'node:fs'
import { clock } from '../../clock.ts'
import { blockBytesOf, type DiskFigures } from '../../system/free-space.ts'

const MIB = 1024 * 1024
/** The reserve is this part of the disk, within bounds. It is at most a quarter of a tiny disk. */
const RESERVE = { part: 1 / 64, bytesMin: 16 * MIB, bytesMax: 256 * MIB, filesMax: 1024 }
/** With so much space above the reserve, the next puts are not checked. */
const AMPLE = { bytes: 1024 * MIB, files: 64 * 1024 }
const UNCHECKED = { bytes: 64 * MIB, ms: 1000 }
/** A small object takes at least a block. */
const FILE_BYTES_MIN = 4096

export class DirectorySpace {
  readonly #root: string
  readonly #measure: (path: string) => DiskFigures
  #uncheckedBytes = 0
  #uncheckedUntil = 0

  /** @param measure blocks, because a round trip through libuv's threads would take longer */
  constructor(root: string, measure: (path: string) => DiskFigures = statfsSync) {
    this.#root = root
    this.#measure = measure
  }

  /**
   * Call it with the object's size before the write, and with 0 after it.
   * @throws an error with the code ENOSPC if so many more bytes would cut into the reserve
   */
  expectRoom(sizeBytes: number): void {
    this.#uncheckedBytes -= sizeBytes + FILE_BYTES_MIN
    if (this.#uncheckedBytes >= 0 && clock.monotonicMs() < this.#uncheckedUntil) return
    const spare = this.#spare()
    const isAmple = spare.bytes - sizeBytes >= AMPLE.bytes && spare.files >= AMPLE.files
    this.#uncheckedBytes = isAmple ? UNCHECKED.bytes : 0
    this.#uncheckedUntil = clock.monotonicMs() + UNCHECKED.ms
    if (spare.bytes >= sizeBytes && spare.files > 0) return
    const lacking = spare.files > 0 ? 'bytes' : 'inodes'
    const text = `ENOSPC: no space left on device, whose last ${lacking} are reserved for metadata`
    throw Object.assign(new Error(text), { code: 'ENOSPC' })
  }

  /** The free space above the reserve. A file system reports a total of 0 if it has no limit. */
  #spare(): { bytes: number; files: number } {
    let disk: DiskFigures
    try {
      disk = this.#measure(this.#root)
    } catch {
      // Not every system has the call, and the put itself reports a broken disk.
      return { bytes: Infinity, files: Infinity }
    }
    const { blocks, bavail, files, ffree } = disk
    const total = blocks * blockBytesOf(disk)
    const bytesMin = Math.min(RESERVE.bytesMin, total / 4)
    const reserve = Math.min(RESERVE.bytesMax, Math.max(bytesMin, total * RESERVE.part))
    return {
      bytes: blocks > 0 ? bavail * blockBytesOf(disk) - reserve : Infinity,
      files: files > 0 ? ffree - Math.min(RESERVE.filesMax, files / 4) : Infinity,
    }
  }
}
