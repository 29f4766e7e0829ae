/**
 * Is loaded first into each thread of a broker, and makes the file system slow or fail below the
 * bucket's root, as a file of DirectoryBucket (buckets.ts) says. Of the calls that fail, half have
 * given the object its name all the same.
 */
const fs = require('node:fs') as typeof import('node:fs')
const { syncBuiltinESMExports } = require('node:module') as typeof import('node:module')
const timers = require('node:timers/promises') as typeof import('node:timers/promises')

type Call = (...args: unknown[]) => unknown

const paths = JSON.parse(process.env.CHAOS_BUCKET ?? '') as Record<string, string>

/** @param isNaming the call gives a file its name, which can happen although it fails */
function faultOf(
  path: unknown,
  isNaming: boolean,
): { delayMs: number; fails?: 'before' | 'after' } {
  if (typeof path !== 'string' || !path.startsWith(paths.root)) return { delayMs: 0 }
  const { delayMsMax, failPercent } = JSON.parse(fs.readFileSync(paths.weather, 'utf8'))
  const luck = Math.random() * 100
  // A put opens several files, and waits only where it names its own.
  const delayMs = Math.random() * delayMsMax * (isNaming ? 1 : 0.1)
  if (delayMs > 0 || luck < failPercent) fs.appendFileSync(paths.tally, '.')
  if (luck < failPercent / 2) return { delayMs, fails: 'before' }
  return luck < failPercent && isNaming ? { delayMs, fails: 'after' } : { delayMs }
}

function failure(): Error {
  return Object.assign(new Error('EIO: the bucket was told to fail'), { code: 'EIO' })
}

const promising = fs.promises as unknown as Record<string, Call>
const blocking = fs as unknown as Record<string, Call>
for (const name of ['open', 'link', 'rename']) {
  const [call, callSync] = [promising[name], blocking[`${name}Sync`]]
  promising[name] = async (...args) => {
    const { delayMs, fails } = faultOf(args[0], name !== 'open')
    if (delayMs > 0) await timers.setTimeout(delayMs)
    const result = fails === 'before' ? undefined : await call(...args)
    if (fails !== undefined) throw failure()
    return result
  }
  blocking[`${name}Sync`] = (...args) => {
    const { delayMs, fails } = faultOf(args[0], name !== 'open')
    if (delayMs > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, delayMs)
    const result = fails === 'before' ? undefined : callSync(...args)
    if (fails !== undefined) throw failure()
    return result
  }
}
syncBuiltinESMExports()
