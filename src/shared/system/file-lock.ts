/**
 * A lock on a file, against all other threads and processes. The system releases it when its holder
 * dies. With the native addon it is the system's lock on the file. Without, on Linux it is a
 * socket that listens in a directory beside the file (lock-sockets.ts), and elsewhere a flag of
 * open() (exclusive-open.ts).
 *
 * Invariant: on Linux a holder of either kind first shows its own lock, and then looks for those of
 * both kinds. So of two that try at the same time, at least one sees the other, and gives up.
 */
import { closeSync, fstatSync, readFileSync } from 'node:fs'
import { sleep } from '../clock.ts'
import { openExclusively, openUnlessLocked } from './exclusive-open.ts'
import { type FsExtensions, fsExtensions } from './fs-extensions.ts'
import { IS_LINUX } from './host.ts'
import { hasListener, listenIn } from './lock-sockets.ts'

/** Of the directory of sockets, after the name of the file. */
export const SOCKETS_SUFFIX = '.sockets'
/** Two that have seen each other try again, each after a random pause. */
const ATTEMPTS = 5
const PAUSE_MS_MAX = 20

export interface FileLock {
  /** The descriptor of the file. */
  readonly file: number
  release(): void
}

type Release = () => void

/** Creates the file if it is missing. @returns undefined when another holds the lock */
export async function tryLockFile(path: string, mode?: number): Promise<FileLock | undefined> {
  const addon = fsExtensions()
  if (addon === null && !IS_LINUX) return byOpening(path, mode)
  const file = openUnlessLocked(path, 'a+', mode)
  if (file === undefined) return undefined
  const sockets = path + SOCKETS_SUFFIX
  let unlock: Release | undefined
  try {
    unlock = await (addon === null ? bySocket(file, sockets) : bySystem(addon, file, sockets))
  } finally {
    if (unlock === undefined) closeSync(file)
  }
  if (unlock === undefined) return undefined
  const release = (): void => {
    try {
      unlock()
    } finally {
      closeSync(file)
    }
  }
  return { file, release }
}

function byOpening(path: string, mode?: number): FileLock | undefined {
  const file = openExclusively(path, mode)
  return file === undefined ? undefined : { file, release: () => closeSync(file) }
}

async function bySystem(
  addon: FsExtensions,
  file: number,
  sockets: string,
): Promise<Release | undefined> {
  if (!addon.tryLock(file) || (IS_LINUX && (await hasListener(sockets)))) return undefined
  // Closing is not enough while a child process that is starting shares the descriptor.
  return () => addon.unlock(file)
}

async function bySocket(file: number, sockets: string): Promise<Release | undefined> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    if (attempt > 0) await sleep(Math.random() * PAUSE_MS_MAX)
    const own = await listenIn(sockets)
    if (own === undefined) continue
    let isAlone = false
    try {
      isAlone = !(await hasListener(sockets, own.name)) && !isLockedBySystem(file)
    } finally {
      if (!isAlone) own.close()
    }
    if (isAlone) return own.close
  }
  return undefined
}

/**
 * The addon's locks belong to no process, so Linux lists them in every container. The list names a
 * file by the device of its mount, which on Btrfs and overlays is not the one that stat() gives.
 */
function isLockedBySystem(file: number): boolean {
  const read = (name: string): string => readFileSync(`/proc/${name}`, 'latin1')
  const mount = /^mnt_id:\s*(\d+)/m.exec(read(`self/fdinfo/${file}`))?.[1]
  const device = new RegExp(`^${mount} \\d+ (\\d+):(\\d+) `, 'm').exec(read('self/mountinfo'))
  const hex = device?.slice(1).map(number => Number(number).toString(16).padStart(2, '0'))
  // Without the device, any file of that inode number counts.
  const name = `${hex?.join(':') ?? ''}:${fstatSync(file, { bigint: true }).ino} `
  // A long list is read in parts, and may skip a line when another lock ends in between.
  return read('locks').includes(name) || read('locks').includes(name)
}
