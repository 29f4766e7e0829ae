/**
 * Replaces the functions of node:fs and node:fs/promises for paths below MOUNT_POINT, so that all
 * of the product's file code runs on simulated volumes. Other paths reach the real disk.
 */
import fs from 'node:fs'
import { type CallArguments, DiskAccess } from './disk-access.ts'
import { FIRST_DESCRIPTOR, MOUNT_POINT } from './system-calls.ts'

type Call = (...args: unknown[]) => unknown
type Substitute = (disk: DiskAccess, name: string, args: CallArguments) => unknown

/** Taken at load, before virtual time replaces some of them. */
const REAL_CALLS = callsOf(fs)
const REAL_PROMISES = callsOf(fs.promises)

/**
 * @param diskOf the disk of the process whose event runs
 * @param onDefect is told of a call that has no model
 * @returns the new functions of node:fs and of node:fs/promises
 */
export function fileSubstitutes(
  diskOf: () => DiskAccess,
  onDefect: (error: unknown) => void,
): [calls: Record<string, Call>, promises: Record<string, Call>] {
  const substitute = (real: Call, fullName: string, form: Substitute): Call => {
    const name = fullName.replace(/Sync$/, '')
    // A proxy keeps the symbols that promisify() looks for.
    return new Proxy(real, {
      apply(_, self, args) {
        if (!isSimulated(args[0])) return Reflect.apply(real, self, args)
        if (DiskAccess.has(name)) return form(diskOf(), name, args as CallArguments)
        const error = new Error(`system-calls.ts has no model of ${fullName}()`)
        onDefect(error)
        throw error
      },
    })
  }
  const all = (calls: [string, Call][], formOf: (name: string) => Substitute) =>
    Object.fromEntries(calls.map(([name, real]) => [name, substitute(real, name, formOf(name))]))
  return [
    all(REAL_CALLS, name => (name.endsWith('Sync') ? blocking : withCallback)),
    all(REAL_PROMISES, () => promised),
  ]
}

const blocking: Substitute = (disk, name, args) => disk.now(name, args)

const withCallback: Substitute = (disk, name, args) => {
  const done = args.pop() as Call
  disk.later(name, args).then(result => done(null, result, args[1]), done)
}

const promised: Substitute = async (disk, name, args) => {
  const result = await disk.later(name, args)
  return name === 'open' ? handleOf(disk, result as number) : result
}

/** The part of a FileHandle that the product uses. */
function handleOf(disk: DiskAccess, fd: number): object {
  const method =
    (name: string): Call =>
    (...args) =>
      disk.later(name, [fd, ...args])
  return {
    fd,
    read: async (...args: unknown[]) => ({
      bytesRead: await method('read')(...args),
      buffer: args[0],
    }),
    write: async (...args: unknown[]) => ({ bytesWritten: await method('write')(...args) }),
    readFile: method('readFile'),
    writeFile: method('writeFile'),
    stat: method('fstat'),
    sync: method('fsync'),
    datasync: method('fdatasync'),
    truncate: method('ftruncate'),
    close: method('close'),
  }
}

function isSimulated(target: unknown): boolean {
  if (typeof target === 'number') return target >= FIRST_DESCRIPTOR
  return typeof target === 'string' && `${target}/`.startsWith(`${MOUNT_POINT}/`)
}

/** The functions of a module, without its classes. */
function callsOf(module: object): [string, Call][] {
  return Object.entries(Object.getOwnPropertyDescriptors(module))
    .filter(([name, { value }]) => typeof value === 'function' && /^[a-z]/.test(name))
    .map(([name, { value }]) => [name, value])
}
