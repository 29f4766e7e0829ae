/**
 * The lock of macOS and Windows where the native addon cannot be used (file-lock.ts): a flag of
 * open(). On macOS it takes the same lock as the addon, that of flock(). On Windows it keeps all
 * others from opening the file, and fails while another has it open, as a holder by the addon has.
 */
import { closeSync, constants, openSync } from 'node:fs'
import { invalidRequest } from '../../codec/errors.ts'
import { hostName, IS_MACOS } from './host.ts'

/** Node exports neither: O_EXLOCK of macOS's fcntl.h, and UV_FS_O_EXLOCK of libuv for Windows. */
const EXCLUSIVE = IS_MACOS ? 0x20 | constants.O_NONBLOCK : 0x1000_0000
const FLAGS = constants.O_RDWR | constants.O_CREAT | EXCLUSIVE

/**
 * @returns the descriptor, whose closing ends the lock; undefined when another holds the lock
 * @throws INVALID_REQUEST when the runtime or the file system ignores the flag
 */
export function openExclusively(path: string, mode?: number): number | undefined {
  const file = openUnlessLocked(path, FLAGS, mode)
  if (file === undefined) return undefined
  try {
    const second = openUnlessLocked(path, FLAGS, mode)
    if (second === undefined) return file
    closeSync(second)
    throw invalidRequest(
      `${hostName()} cannot lock ${path}: it cannot use the native addon fs-native-extensions, ` +
        'and ignores O_EXLOCK. Use Node with that addon',
    )
  } catch (error) {
    closeSync(file)
    throw error
  }
}

/** @returns undefined when another has opened the file exclusively */
export function openUnlessLocked(
  path: string,
  flags: string | number,
  mode?: number,
): number | undefined {
  try {
    return openSync(path, flags, mode)
  } catch (error) {
    if (isLocked(error)) return undefined
    throw error
  }
}

/** Whether a call has failed because of another's lock. Windows says EBUSY. */
export function isLocked(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'EAGAIN' || code === 'EBUSY'
}
