/** The program that runs a test file: a launcher for lean.ts, or the compiled file itself. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Races in shared memory must meet fully optimized code, and a host has Node's defaults. */
const PLAIN_FOLDERS = /^test\/(shared\/(memtable|threads)|store\/(host|threads))\//
/** A file that looks at V8, at the heap or at async hooks runs as it is. */
const PLAIN_TEXT = /node:(v8|async_hooks|inspector)|held-memory|memoryUsage|PerformanceObserver/
/** These spend half a minute in the same code, so inlining saves more than it costs. */
const LONG_FILES = /^test\/simulation\/nodes\/(nodes|watches|bucket-faults)\.test/
const INLINING = "process.getBuiltinModule('node:v8').setFlagsFromString('--turbo-inlining')\n"
/** V8's flags and the inside of node:test differ between versions. */
const LEAN_VERSION = 'v20.'

/** Writes the launcher, if the file has one. @param source as in TestFile */
export function programOf(root: string, source: string): string {
  const compiled = join(root, '.build', source.replace(/ts$/, 'js'))
  const isPlain =
    !process.version.startsWith(LEAN_VERSION) ||
    PLAIN_FOLDERS.test(source) ||
    PLAIN_TEXT.test(readFileSync(join(root, source), 'utf8'))
  if (isPlain) return compiled
  const launcher = compiled.replace(/js$/, 'lean.mjs')
  const text = `import { runLean } from ${JSON.stringify(import.meta.resolve('./lean.js'))}
await runLean(${JSON.stringify(compiled)})\n${LONG_FILES.test(source) ? INLINING : ''}`
  if (existsSync(launcher) && readFileSync(launcher, 'utf8') === text) return launcher
  // Another run may start the launcher meanwhile.
  writeFileSync(`${launcher}.${process.pid}`, text)
  renameSync(`${launcher}.${process.pid}`, launcher)
  return launcher
}
