/**
 * Lets the processes and threads of the tests load the bundles as V8's bytecode. A run starts
 * thousands of them, and each would parse the same megabytes. Node 20 has no such cache.
 *
 * As a program, this file writes the caches of the bundles that it is given. Required, it makes
 * require() use them (preload.cts).
 *
 * V8 compares only the length of a source with its cache. So a cache is named by the inode, size
 * and time of its bundle: a copied or changed bundle has none.
 */
const fs: typeof import('node:fs') = require('node:fs')
const Module: typeof import('node:module') = require('node:module')
const path: typeof import('node:path') = require('node:path')
const vm: typeof import('node:vm') = require('node:vm')

type Compile = (this: NodeJS.Module, code: string, file: string, ...rest: unknown[]) => unknown

const FOLDER = path.join(__dirname, 'code-cache')
/** Stands for import(), which cached code cannot call. It is as long, so source maps stay true. */
const IMPORT = '$mport'

function stampOf(bundle: string): string {
  const { ino, size, mtimeMs } = fs.statSync(bundle)
  return `${ino}-${size}-${mtimeMs}-${process.version}-`
}

/** A cache fits only the flags that it was made with (v8-flags.cts). */
function cacheOf(bundle: string): string {
  const flags = require('node:worker_threads').getEnvironmentData('waymark-test-flags') ?? 'default'
  return path.join(FOLDER, stampOf(bundle) + flags)
}

function functionOf(code: string): string {
  // esbuild writes double quotes. An import with single ones is in a string, the source of a thread.
  const body = code.replace(/ import\((?!')/g, () => ` ${IMPORT}(`)
  return `(function (exports, require, module, __filename, __dirname, ${IMPORT}) {${body}\n})`
}

function writeCaches(bundles: readonly string[]): void {
  const { setFlagsFromString } = require('node:v8')
  fs.mkdirSync(FOLDER, { recursive: true })
  const caches = bundles.map(cacheOf)
  const stamps = bundles.map(stampOf)
  for (const name of fs.readdirSync(FOLDER)) {
    if (!stamps.some(stamp => name.startsWith(stamp))) fs.rmSync(path.join(FOLDER, name))
  }
  for (const [i, bundle] of bundles.entries()) {
    if (fs.existsSync(caches[i])) continue
    // All functions are compiled. A cache notes V8's flags, so they are put back before it is made.
    setFlagsFromString('--no-lazy')
    const script = new vm.Script(functionOf(fs.readFileSync(bundle, 'utf8')), { filename: bundle })
    setFlagsFromString('--lazy')
    fs.writeFileSync(`${caches[i]}.new`, script.createCachedData())
    fs.renameSync(`${caches[i]}.new`, caches[i])
  }
}

function useCaches(): void {
  const modules = Module.prototype as unknown as { _compile: Compile }
  const compile = modules._compile
  modules._compile = function (code, file, ...rest) {
    // Node reads a source map only when it compiles the file itself.
    const mayHaveCache = /(bundle|-worker)\.cjs$/.test(file) && !process.sourceMapsEnabled
    const cache = mayHaveCache ? cacheOf(file) : undefined
    if (cache === undefined || !fs.existsSync(cache)) return compile.call(this, code, file, ...rest)
    const importer = new Module(file)
    compile.call(importer, 'module.exports = name => import(name)', file)
    const cachedData = fs.readFileSync(cache)
    const load = new vm.Script(functionOf(code), { filename: file, cachedData }).runInThisContext()
    const folder = path.dirname(file)
    return load(this.exports, Module.createRequire(file), this, file, folder, importer.exports)
  }
}

if (require.main === module) {
  writeCaches(process.argv.slice(2))
  require('./v8-flags.cjs')()
  writeCaches(process.argv.slice(2))
} else useCaches()
