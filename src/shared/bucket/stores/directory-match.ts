/**
 * Conditional puts and deletes in a directory: they change an object only if it still has a given
 * version. File systems have no such operation. So these calls take turns, over all threads and
 * processes, by a lock on one file; the system releases the lock when its holder dies.
 *
 * Other calls do not take the lock, so a key that is replaced or deleted with a condition must only
 * be changed that way.
 */

import type { Stats } from 'node:fs'
import { stat } from 'node:fs/promises'
import { sleep } from '../../clock.ts'
import { tryLockFile } from '../../system/file-lock.ts'
import { unlessMissing } from './file-errors.ts'

/** The lock is held only for a stat, and a rename or unlink. */
const LOOK_MS = 2

/** Every put makes a new file, so no two versions have the same inode and time. */
export function versionOf({ ino, mtimeMs, size }: Stats): string {
  return `${ino}-${mtimeMs}-${size}`
}

/**
 * Calls `change` if the object at `path` has the version.
 * @returns false if it has another version or is missing
 * @throws the signal's reason, while it waits for its turn
 */
export async function ifMatching(
  lock: string,
  path: string,
  version: string,
  signal: AbortSignal | undefined,
  change: () => Promise<unknown>,
): Promise<boolean> {
  let turn = await tryLockFile(lock)
  while (turn === undefined) {
    signal?.throwIfAborted()
    await sleep(LOOK_MS)
    // A version never comes back, so the losers of a race need no turn.
    if (!(await hasVersion(path, version))) return false
    turn = await tryLockFile(lock)
  }
  try {
    if (!(await hasVersion(path, version))) return false
    await change()
    return true
  } finally {
    turn.release()
  }
}

async function hasVersion(path: string, version: string): Promise<boolean> {
  const present = await unlessMissing(stat(path))
  return present !== null && versionOf(present) === version
}
