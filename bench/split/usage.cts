/** A preload that writes the resource usage of its process to file descriptor 3, at the exit. */
const { writeSync } = process.getBuiltinModule('node:fs')

if (process.getBuiltinModule('node:worker_threads').isMainThread) {
  process.on('exit', () => writeSync(3, JSON.stringify(process.resourceUsage())))
}
