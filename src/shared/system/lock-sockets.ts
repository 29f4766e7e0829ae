/**
 * Finds a process of 0.12.0 that holds a lock on Linux without the native addon, as on Bun or Deno.
 * It does not lock the file, but listens on a socket in a directory beside it. When it dies the
 * socket's file stays, and refuses connections.
 */
import { once } from 'node:events'
import { closeSync, existsSync, openSync, readdirSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { invalidRequest } from '../../codec/errors.ts'
import { hostName } from './host.ts'

/** The directory of sockets has the name of the locked file, with this suffix. */
export const SOCKETS_SUFFIX = '.sockets'
/** The process of such a socket has yet to look for other holders. */
const NEW_SUFFIX = '.new'

/** Removes the sockets of dead holders. */
export async function hasListener(directory: string): Promise<boolean> {
  const names = namesIn(directory).filter(name => !name.endsWith(NEW_SUFFIX))
  if (names.length === 0) return false
  const descriptor = openSync(directory, 'r')
  try {
    // The path of a socket has at most 107 bytes. Without /proc, a holder would seem to be gone.
    const short = `/proc/self/fd/${descriptor}`
    if (!existsSync(short)) {
      throw invalidRequest(`the lock in ${directory} needs /proc, which ${hostName()} cannot read`)
    }
    for (const name of names) {
      if (!(await refuses(join(short, name)))) return true
      rmSync(join(directory, name), { force: true })
    }
    return false
  } finally {
    closeSync(descriptor)
  }
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

async function refuses(path: string): Promise<boolean> {
  const socket = connect(path).on('error', () => {})
  try {
    await once(socket, 'connect')
    return false
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    // Its queue is full, because its process is stopped or busy; or it is closing just now.
    if (code === 'EAGAIN' || code === 'ECONNRESET') return false
    if (code === 'ECONNREFUSED' || code === 'ENOENT') return true
    throw error
  } finally {
    socket.destroy()
  }
}
