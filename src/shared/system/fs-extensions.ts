/**
 * fs-native-extensions: file locks, which the system releases when the process dies, and extended
 * attributes. The package has no types.
 */
import { createRequire } from 'node:module'
import { invalidRequest } from '../../codec/errors.ts'
import { isShortage } from '../shortage.ts'
import { isLocked } from './exclusive-open.ts'
import { IS_LINUX, IS_NODE, IS_WINDOWS } from './host.ts'
import { HAS_PERMISSION_MODEL } from './permission-model.ts'

export interface FsExtensions {
  /** Locks a whole open file against every other one; false when another holds it. */
  tryLock(file: number): boolean
  unlock(file: number): void
  /**
   * Not the asynchronous call: when a thread ends before its answer, that crashes the process. This
   * one takes microseconds.
   */
  setAttrSync(file: number, name: string, value: Uint8Array): void
  getAttrSync(file: number, name: string): Uint8Array | null
}

/** The addon's own functions, without the package's JavaScript around them. */
interface Binding {
  tryLock(file: number, offset: number, length: number, isExclusive: boolean): void
  unlock(file: number, offset: number, length: number): void
  setAttrSync(file: number, name: string, value: ArrayBufferLike, at: number, length: number): void
  getAttrSync(file: number, name: string): ArrayBuffer | null
}

const PACKAGE = 'fs-native-extensions'

let loaded: FsExtensions | null | undefined

/**
 * @returns null where the addon does not load, or must not be called
 * @throws INVALID_REQUEST when Node's permission model forbids it
 */
export function fsExtensions(): FsExtensions | null {
  if (loaded === undefined) loaded = load()
  return loaded
}

/**
 * The addon, if it keeps extended attributes here. On Windows it would use streams, which only some
 * file systems have, and whose absence it reports as EIO.
 */
export function extendedAttributes(): FsExtensions | null {
  return IS_WINDOWS ? null : fsExtensions()
}

function load(): FsExtensions | null {
  // Bun and Deno load the addon, but lack its functions of libuv: a call would end the process.
  if (!IS_NODE) return null
  const direct = IS_LINUX ? loadGlibcBuild() : null
  if (direct !== null) return direct
  try {
    const addon: FsExtensions = createRequire(import.meta.url)(PACKAGE)
    // The package knows only EAGAIN as the sign of another's lock.
    return { ...addon, tryLock: file => unlessLocked(() => addon.tryLock(file)) }
  } catch (error) {
    const cause = ((error as Error).cause ?? error) as NodeJS.ErrnoException
    if (isShortage(cause)) throw cause
    // Each system has a lock that needs no addon.
    if (cause.code !== 'ERR_DLOPEN_DISABLED' || !HAS_PERMISSION_MODEL) return null
    throw invalidRequest(
      'the native addon that locks files does not load: start Node with --allow-addons as well. ' +
        cause.message,
    )
  }
}

function unlessLocked(lock: () => boolean | undefined): boolean {
  try {
    return lock() !== false
  } catch (error) {
    if (isLocked(error)) return false
    throw error
  }
}

/**
 * Loads the addon without the package's loader, which takes 10 ms in each thread. On Alpine that
 * loader also looks for a build for musl, and has none. The build for glibc works there: it needs
 * only malloc, string functions and system calls, which are the same in both. A test has that list.
 */
function loadGlibcBuild(): FsExtensions | null {
  let binding: Binding
  try {
    const manifest = createRequire(import.meta.url).resolve(`${PACKAGE}/package.json`)
    binding = createRequire(manifest)(`./prebuilds/linux-${process.arch}/${PACKAGE}.node`)
  } catch (error) {
    if (isShortage(error)) throw error
    return null
  }
  return {
    tryLock: file => unlessLocked(() => void binding.tryLock(file, 0, 0, true)),
    unlock: file => binding.unlock(file, 0, 0),
    setAttrSync: (file, name, { buffer, byteOffset, byteLength }) =>
      binding.setAttrSync(file, name, buffer, byteOffset, byteLength),
    getAttrSync(file, name) {
      const value = binding.getAttrSync(file, name)
      return value === null ? null : new Uint8Array(value)
    },
  }
}
