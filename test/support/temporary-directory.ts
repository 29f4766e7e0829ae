/** A fresh directory for a test; whoever asks for it removes it. */
import { mkdtemp, statfs } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const PREFIX = 'waymark-test-'
const SHARED_MEMORY = '/dev/shm'
/** A container often has only 64 MB there. */
const FREE_BYTES_MIN = 2 ** 30

export function temporaryDirectory(): Promise<string> {
  return mkdtemp(join(tmpdir(), PREFIX))
}

/**
 * A directory in memory, where the system has room for one. It is for tests that make and delete
 * thousands of files, and whose subject is not the disk.
 */
export async function directoryInMemory(): Promise<string> {
  try {
    const { bavail, bsize } = await statfs(SHARED_MEMORY)
    if (bavail * bsize >= FREE_BYTES_MIN) return await mkdtemp(join(SHARED_MEMORY, PREFIX))
  } catch {
    // Only Linux has that folder, and it may be read-only.
  }
  return await temporaryDirectory()
}
