/**
 * Is loaded into each thread of cache-errors.test.ts. Lets one kind of call fail with EIO, for the
 * files below a folder `cache`. The threads share the kind, and the count of its failures.
 */
const fs = require('node:fs') as typeof import('node:fs')
const modules = require('node:module') as typeof import('node:module')
const threads = require('node:worker_threads') as typeof import('node:worker_threads')

type Call = (...args: unknown[]) => unknown

const { calls, failing, failures, descriptors } = threads.getEnvironmentData('failing cache') as {
  calls: string[]
  /** A position in `calls`, or -1. */
  failing: Int32Array
  failures: Int32Array
  /** 1 for each descriptor of a cached file. */
  descriptors: Uint8Array
}

function isCached(file: unknown): boolean {
  if (typeof file === 'number') return Atomics.load(descriptors, file) === 1
  return /[\\/]cache([\\/]|$)/.test(String(file))
}

for (const [position, name] of calls.entries()) {
  const isSync = name.endsWith('Sync')
  const owner = (isSync ? fs : fs.promises) as unknown as Record<string, Call>
  const original = owner[name]
  owner[name] = (file, ...rest) => {
    if (!isCached(file)) return original(file, ...rest)
    const fails = Atomics.load(failing, 0) === position
    if (name === 'closeSync') Atomics.store(descriptors, file as number, 0)
    // A close() that fails has freed its descriptor all the same.
    const result = !fails || name === 'closeSync' ? original(file, ...rest) : undefined
    if (!fails) {
      if (name === 'openSync') Atomics.store(descriptors, result as number, 1)
      return result
    }
    Atomics.add(failures, 0, 1)
    const error = Object.assign(new Error(`EIO: i/o error, ${name}`), { code: 'EIO' })
    if (isSync) throw error
    return Promise.reject(error)
  }
}
modules.syncBuiltinESMExports()
