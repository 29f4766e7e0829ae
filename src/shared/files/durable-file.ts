/** Writes small files and directories so that they survive a power cut. */
import { mkdir, open, readdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { renameOver, syncDirectory } from '../system/disk.ts'
import { isThrowaway } from '../system/throwaway.ts'
import { namingFile } from './naming-file.ts'
import { whenMissing } from './when-missing.ts'

/** Replaces a file: after a power cut it has its old or its new contents. One call at a time. */
export async function writeDurably(
  directory: string,
  name: string,
  contents: Uint8Array | string,
): Promise<void> {
  const path = join(directory, name)
  const file = await open(`${path}.new`, 'w', 0o600)
  try {
    await file.writeFile(contents)
    if (!isThrowaway(directory)) await file.sync()
  } catch (error) {
    namingFile(`${path}.new`)(error as Error)
  } finally {
    await file.close()
  }
  await renameOver(`${path}.new`, path)
  await syncDirectory(directory)
}

/**
 * Makes a directory, and missing ones above it. Not by mkdir() with `recursive`, which fails with
 * ENOENT when the file system is read-only or full.
 */
export async function makeDirectories(path: string, mode?: number): Promise<void> {
  if (await isDirectory(path)) return await syncNameIfEmpty(path)
  const parent = dirname(path)
  if (parent !== path) await makeDirectories(parent, mode)
  try {
    await mkdir(path, { mode })
  } catch (error) {
    // Another process may have made it at the same moment.
    if (!(await isDirectory(path))) throw error
  }
  await syncDirectory(parent)
}

/** An earlier call may have been interrupted before its sync. Its directory is still empty then. */
async function syncNameIfEmpty(path: string): Promise<void> {
  try {
    if (!isThrowaway(path) && (await readdir(path)).length === 0) await syncDirectory(dirname(path))
  } catch (error) {
    // The directory may have been made by another user, in a parent that this process cannot sync.
    if ((error as NodeJS.ErrnoException).code === 'EIO') throw error
  }
}

async function isDirectory(path: string): Promise<boolean> {
  return (await stat(path).catch(whenMissing(undefined)))?.isDirectory() ?? false
}
