/**
 * Gives Node 20 the bundles of .build as bytecode, as NODE_COMPILE_CACHE does from Node 22 on.
 * Without it, each of thousands of processes and threads parses and compiles them again.
 *
 * The build runs this file as a program, which writes the cache. The bundles' loaders require it
 * when TEST_CODE_CACHE has its path. lean.ts sets that variable.
 *
 * Invariants
 *  1. An entry is named by the hash of its code and by V8's version and flags, so it is never stale.
 *  2. Tests only read the cache. Node compiles a file as usual if it has no readable entry.
 */
const fs: typeof import('node:fs') = require('node:fs')
const Module: typeof import('node:module') = require('node:module')
const { dirname, join }: typeof import('node:path') = require('node:path')
const v8: typeof import('node:v8') = require('node:v8')
const { Script }: typeof import('node:vm') = require('node:vm')

type Compile = (this: NodeJS.Module, code: string, file: string, ...more: unknown[]) => unknown

const BUILD = join(__dirname, '../..')
const CACHE = join(BUILD, 'bytecode')
/** A smaller file gains less than the lookup costs. */
const CODE_LENGTH_MIN = 100_000
/** Cached code cannot call import(). It gets a function whose name has the same length. */
const IMPORT = 'import("'

function entryOf(source: string): string {
  const { hash }: typeof import('node:crypto') = require('node:crypto')
  return join(CACHE, `${hash('sha1', source)}-${v8.cachedDataVersionTag()}`)
}

function wrapped(code: string): string {
  const body = code.replace(/^#!/, '//').replaceAll(IMPORT, '$mport("')
  return `(function (exports, require, module, __filename, __dirname, $mport) {${body}\n})`
}

function cachedScript(code: string, filename: string): import('node:vm').Script | undefined {
  // Node finds a source map only while it compiles the file itself.
  if (!filename.endsWith('.cjs') || code.length < CODE_LENGTH_MIN || process.sourceMapsEnabled) {
    return undefined
  }
  const source = wrapped(code)
  try {
    return new Script(source, { filename, cachedData: fs.readFileSync(entryOf(source)) })
  } catch {
    return undefined
  }
}

function useCache(): void {
  const prototype = Module.prototype as unknown as { _compile: Compile }
  const compile = prototype._compile
  prototype._compile = function (code, file, ...more) {
    const run = cachedScript(code, file)?.runInThisContext()
    if (run === undefined) return compile.call(this, code, file, ...more)
    const load = code.includes(IMPORT) && compile.call(this, 'return name => import(name)', file)
    const { exports } = this
    return run.call(exports, exports, Module.createRequire(file), this, file, dirname(file), load)
  }
}

/** Writes two entries for each large file: for V8's default flags, and for those of lean.ts. */
async function writeCache(folders: readonly string[]): Promise<void> {
  const { V8_FLAGS } = await import('./lean.ts')
  const sources = folders
    .flatMap(folder =>
      fs.readdirSync(folder, { recursive: true }).map(name => join(folder, `${name}`)),
    )
    .filter(file => file.endsWith('.cjs') && fs.statSync(file).size >= CODE_LENGTH_MIN)
    .map(file => wrapped(fs.readFileSync(file, 'utf8')))
  // Otherwise the bytecode has only the top level, and each thread still compiles the functions.
  v8.setFlagsFromString('--no-lazy')
  const scripts = sources.map(source => new Script(source))
  v8.setFlagsFromString('--lazy')
  fs.rmSync(CACHE, { recursive: true, force: true })
  fs.mkdirSync(CACHE)
  for (const flags of [[], V8_FLAGS]) {
    for (const flag of flags) v8.setFlagsFromString(flag)
    for (const [i, source] of sources.entries()) {
      // A test run may read the cache meanwhile.
      fs.writeFileSync(join(CACHE, 'new'), scripts[i].createCachedData())
      fs.renameSync(join(CACHE, 'new'), entryOf(source))
    }
  }
}

if (require.main === module) void writeCache(process.argv.slice(2))
else useCache()
