/**
 * Is loaded into each broker, and notes each long turn of its main thread in a file. It counts CPU
 * time, which neither a pause nor a loaded machine adds to. Only Linux tells that for one thread.
 */
const fs = require('node:fs') as typeof import('node:fs')
const threads = require('node:worker_threads') as typeof import('node:worker_threads')

/** Two of the run's heartbeats. */
const TURN_MS_MAX = 400
const TIMES = '/proc/thread-self/schedstat'
const file = process.env.WAYMARK_LONG_TURNS

if (threads.isMainThread && file !== undefined && fs.existsSync(TIMES)) {
  const times = fs.openSync(TIMES, 'r')
  const text = Buffer.alloc(64)
  const cpuMs = (): number => {
    const length = fs.readSync(times, text, 0, text.length, 0)
    return Number.parseInt(text.toString('latin1', 0, length), 10) / 1e6
  }
  let last = cpuMs()
  setInterval(() => {
    const now = cpuMs()
    if (now - last > TURN_MS_MAX) fs.appendFileSync(file, `${Math.round(now - last)}\n`)
    last = now
  }, 20).unref()
}
