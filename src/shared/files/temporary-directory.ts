/** Directories in the system's folder for temporary files, which a container may lack. */
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { invalidRequest } from '../../codec/errors.ts'

/** @throws INVALID_REQUEST naming TMPDIR, because the user has given no such path */
export async function makeTemporaryDirectory(prefix: string): Promise<string> {
  try {
    return await mkdtemp(join(tmpdir(), prefix))
  } catch (error) {
    throw unusableTemporaryFolder(error)
  }
}

/** @param error of node:fs, for a file in that folder */
export function unusableTemporaryFolder(error: unknown): Error {
  const { code } = error as NodeJS.ErrnoException
  return invalidRequest(
    `the folder for temporary files, ${tmpdir()}, cannot be written (${code}); ` +
      'set TMPDIR to a writable folder with free space',
  )
}
