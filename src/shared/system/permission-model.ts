/**
 * Node's permission model forbids syncs, whatever is allowed: the functions of node:fs in later
 * releases of Node 20 and 22, and the methods of a FileHandle too in those of Node 24 and 26.
 */
import { open } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { invalidRequest } from '../../codec/errors.ts'

/** If so, only a FileHandle may be able to sync. */
export const HAS_PERMISSION_MODEL: boolean = 'permission' in process

/** @throws INVALID_REQUEST when this process cannot make a write durable */
export async function expectSyncs(): Promise<void> {
  if (!HAS_PERMISSION_MODEL) return
  // The package's own folder is the one place that the process can surely read.
  const folder = await open(fileURLToPath(new URL('.', import.meta.url)))
  try {
    await folder.sync()
  } catch (error) {
    // Any other error comes from the file system, so Node has let the call through.
    if ((error as NodeJS.ErrnoException).code !== 'ERR_ACCESS_DENIED') return
    throw invalidRequest(
      `the permission model of Node ${process.versions.node} forbids fsync, so no write would ` +
        'be durable; start Node without --permission',
    )
  } finally {
    await folder.close()
  }
}
