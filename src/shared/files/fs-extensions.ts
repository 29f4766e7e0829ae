/**
 * fs-native-extensions: file locks, which the system releases when the process dies, and extended
 * attributes. The package has no types.
 */
import { createRequire } from 'node:module'
import { invalidRequest } from '../../codec/errors.ts'
import { isShortage } from '../shortage.ts'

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
 * @returns null on a Linux where the addon does not load
 * @throws INVALID_REQUEST when it does not load elsewhere, or lacks the permission
 */
export function fsExtensions(): FsExtensions | null {
  if (loaded === undefined) loaded = load()
  return loaded
}

function load(): FsExtensions | null {
  const direct = process.platform === 'linux' ? loadGlibcBuild() : null
  if (direct !== null) return direct
  try {
    return createRequire(import.meta.url)(PACKAGE)
  } catch (error) {
    const cause = ((error as Error).cause ?? error) as NodeJS.ErrnoException
    if (isShortage(cause)) throw cause
    const isForbidden = cause.code === 'ERR_DLOPEN_DISABLED' && 'permission' in process
    if (process.platform === 'linux' && !isForbidden) return null
    const advice = isForbidden
      ? 'start Node with --allow-addons as well'
      : `it needs a build for ${process.platform} ${process.arch}`
    throw invalidRequest(
      `the native addon that locks files does not load: ${advice}. ${cause.message}`,
    )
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
    tryLock(file) {
      try {
        binding.tryLock(file, 0, 0, true)
        return true
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return false
        throw error
      }
    },
    unlock: file => binding.unlock(file, 0, 0),
    setAttrSync: (file, name, { buffer, byteOffset, byteLength }) =>
      binding.setAttrSync(file, name, buffer, byteOffset, byteLength),
    getAttrSync(file, name) {
      const value = binding.getAttrSync(file, name)
      return value === null ? null : new Uint8Array(value)
    },
  }
}
