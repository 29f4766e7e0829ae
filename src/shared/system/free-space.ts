/** How much space a disk has left. */
import fs from 'node:fs'

/** With fewer free inodes, the next files may find none. */
const FREE_INODES_MIN = 64

/**
 * Bytes that a user may still write to new files on the disk of `path`. It is 0 when the inodes are
 * running out, and undefined if the system cannot tell.
 */
export function freeBytesAt(path: string): number | undefined {
  try {
    const { blocks, bavail, bsize, files, ffree } = fs.statfsSync(path)
    // A file system without a fixed number of inodes, such as btrfs, reports none.
    if (files > 0 && ffree < FREE_INODES_MIN) return 0
    // Some virtual file systems report no size at all.
    return blocks === 0 ? undefined : bavail * bsize
  } catch {
    return undefined
  }
}
