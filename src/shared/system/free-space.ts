/** How much space a disk has left. */
import fs from 'node:fs'

/** With fewer free inodes, the next files may find none. */
const FREE_INODES_MIN = 64

/** The fields of statfs(2). Node 20 and 22 lack `frsize`. */
export interface DiskFigures
  extends Record<'bsize' | 'blocks' | 'bavail' | 'files' | 'ffree', number> {
  frsize?: number
}

/** The unit of `blocks` and `bavail`. `bsize` is the best size of a transfer, and may be larger. */
export function blockBytesOf({ frsize, bsize }: DiskFigures): number {
  return frsize || bsize
}

/**
 * Bytes that a user may still write to new files on the disk of `path`. It is 0 when the inodes are
 * running out, and undefined if the system cannot tell.
 */
export function freeBytesAt(path: string): number | undefined {
  try {
    const disk = fs.statfsSync(path)
    const { blocks, bavail, files, ffree } = disk
    // A file system without a fixed number of inodes, such as btrfs, reports none.
    if (files > 0 && ffree < FREE_INODES_MIN) return 0
    // Some virtual file systems report no size at all.
    return blocks === 0 ? undefined : bavail * blockBytesOf(disk)
  } catch {
    return undefined
  }
}
