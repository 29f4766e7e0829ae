/** Writes small files and directories so that they survive a power cut. */
import { mkdir, open, rename, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { FileCalls } from './file-calls.ts'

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
    await file.sync()
  } finally {
    await file.close()
  }
  await rename(`${path}.new`, path)
  await syncDirectory(directory)
}

/** Makes the names in a directory durable. */
export async function syncDirectory(
  path: string,
  files: Pick<FileCalls, 'open'> = { open },
): Promise<void> {
  const directory = await files.open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}

/**
 * Makes a directory, and missing ones above it. Not by mkdir() with `recursive`, which fails with
 * ENOENT when the file system is read-only or full.
 */
export async function makeDirectories(path: string, mode?: number): Promise<void> {
  if (await isDirectory(path)) return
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

async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}
