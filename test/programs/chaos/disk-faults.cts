/**
 * Is loaded first into the process of a node, and makes the disk of its log hang, crawl or fill up,
 * as the file of SickDisk (sick-disk.ts) says. Only the log writes at positions with callbacks.
 */
const fs = require('node:fs') as typeof import('node:fs')
const { isMainThread } = require('node:worker_threads') as typeof import('node:worker_threads')

const LOOK_MS = 50
const SLOW_MS = 150

function spoilWrites(file: string): void {
  let fault = ''
  setInterval(() => {
    fault = fs.readFileSync(file, 'utf8')
  }, LOOK_MS).unref()
  const write = fs.write as (...args: unknown[]) => void
  const spoiled = (...args: unknown[]): void => {
    const [fd, , , length, position, done] = args as [number, ...number[]]
    if (typeof position !== 'number') write(...args)
    else if (fault === 'hung') setTimeout(spoiled, LOOK_MS, ...args)
    else if (fault === 'slow') setTimeout(write, SLOW_MS, ...args)
    else if (fault === 'full' && position + length > fs.fstatSync(fd).size) {
      const error = new Error('ENOSPC: the disk was told to be full')
      setImmediate(
        done as unknown as (error: Error) => void,
        Object.assign(error, { code: 'ENOSPC' }),
      )
    } else write(...args)
  }
  Object.assign(fs, { write: spoiled })
}

if (isMainThread) spoilWrites(process.env.CHAOS_DISK ?? '')
