/** How much space a disk has left. */
import fs from 'node:fs'

/** Bytes that a user may still write on the disk of `path`; undefined if the system cannot tell. */
export function freeBytesAt(path: string): number | undefined {
  try {
    const { blocks, bavail, bsize } = fs.statfsSync(path)
    // Some virtual file systems report no size at all.
    return blocks === 0 ? undefined : bavail * bsize
  } catch {
    return undefined
  }
}
