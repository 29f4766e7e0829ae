/**
 * Sockets that show who holds a lock, on a Linux without the native addon (file-lock.ts). Each
 * holder listens on a socket file of its own. When it dies the file stays, but refuses connections;
 * that holds for all containers of a machine that see the directory.
 *
 * Invariant: a socket gets a holder's name only when it listens, and no name is used twice. So a
 * file that refuses connections can be removed.
 */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statfsSync,
} from 'node:fs'
import { connect, createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { invalidRequest } from '../../codec/errors.ts'
import { hostName } from './host.ts'

const NEW_SUFFIX = '.new'
/**
 * Types of statfs() for NFS, SMB, CIFS, SMB2, Ceph, 9P, FUSE, AFS, GFS2, OCFS2, Lustre and GPFS.
 * There the socket of a living holder on another machine refuses connections too.
 */
const SHARED_FILE_SYSTEMS = [
  0x6969, 0x517b, 0xff534d42, 0xfe534d42, 0xc36400, 0x1021997, 0x65735546, 0x5346414f, 0x1161970,
  0x7461636f, 0xbd00bd0, 0x47504653,
]

export interface OwnSocket {
  readonly name: string
  readonly close: () => void
}

/**
 * @returns undefined when another took the new socket for a dead one
 * @throws INVALID_REQUEST on a file system that other machines may use
 */
export async function listenIn(directory: string): Promise<OwnSocket | undefined> {
  const parent = dirname(directory)
  if (SHARED_FILE_SYSTEMS.includes(statfsSync(parent).type >>> 0)) {
    throw invalidRequest(
      `${parent} is on a network file system, where locks need the native addon ` +
        `fs-native-extensions; ${hostName()} cannot use it`,
    )
  }
  mkdirSync(directory, { recursive: true })
  const name = randomUUID()
  const server = createServer(socket => socket.destroy()).unref()
  // In a shortage of descriptors a connection is not accepted. The other side has its answer.
  server.on('error', () => {})
  try {
    await byShortPath(directory, async short => {
      server.listen({ path: join(short, name + NEW_SUFFIX), exclusive: true, writableAll: true })
      await once(server, 'listening')
    })
    renameSync(join(directory, name + NEW_SUFFIX), join(directory, name))
  } catch (error) {
    server.close()
    if (codeOf(error) === 'ENOENT') return undefined
    throw error
  }
  const close = (): void => {
    server.close()
    rmSync(join(directory, name), { force: true })
  }
  return { name, close }
}

/** Whether a socket of another holder listens. Removes those of dead ones. */
export async function hasListener(directory: string, ownName?: string): Promise<boolean> {
  for (const name of namesIn(directory)) {
    if (name === ownName) continue
    const isDead = await byShortPath(directory, short => refuses(join(short, name)))
    if (isDead) rmSync(join(directory, name), { force: true })
    else if (!name.endsWith(NEW_SUFFIX)) return true
  }
  return false
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory)
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return []
    throw error
  }
}

async function refuses(path: string): Promise<boolean> {
  const socket = connect(path).on('error', () => {})
  try {
    await once(socket, 'connect')
    return false
  } catch (error) {
    const code = codeOf(error)
    // Its queue is full, because its process is stopped or busy; or it is closing just now.
    if (code === 'EAGAIN' || code === 'ECONNRESET') return false
    if (code === 'ECONNREFUSED' || code === 'ENOENT') return true
    throw error
  } finally {
    socket.destroy()
  }
}

/** The path of a socket has at most 107 bytes: reach the directory through a descriptor. */
async function byShortPath<T>(directory: string, use: (short: string) => Promise<T>): Promise<T> {
  const descriptor = openSync(directory, 'r')
  try {
    const short = `/proc/self/fd/${descriptor}`
    // Without /proc, a living holder would seem to be gone.
    if (!existsSync(short))
      throw invalidRequest(`the lock in ${directory} needs /proc, which ${hostName()} cannot read`)
    return await use(short)
  } finally {
    closeSync(descriptor)
  }
}

function codeOf(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException).code
}
