/** Compiles the broker's AssemblyScript. The compiler takes seconds, so its result is cached. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { runNode } from './compile.js'

const ASSEMBLY = 'broker/assembly/loops.ts'
/** The module of the broker that gets the result. Its source has an empty text instead. */
const BINARY_MODULE = 'compression/loops-binary.ts'

const CACHE = 'node_modules/.cache/waymark'
const FLAGS = ['-O3', '--runtime', 'stub', '--noAssert', '--enable', 'simd']

/**
 * @param source the folder of a package's sources
 * @returns the code that replaces some of its modules, by their paths in that folder
 */
export function assemble(source) {
  if (!existsSync(join(source, BINARY_MODULE))) return {}
  return { [BINARY_MODULE]: `export const LOOPS_BASE64 = '${binary().toString('base64')}'\n` }
}

function binary() {
  const manifest = createRequire(import.meta.url).resolve('assemblyscript/package.json')
  const inputs = [readFileSync(manifest), FLAGS, readFileSync(ASSEMBLY)].join('\n')
  const cached = join(CACHE, `${createHash('sha256').update(inputs).digest('hex')}.wasm`)
  if (!existsSync(cached)) {
    mkdirSync(CACHE, { recursive: true })
    // Another build may look into the cache meanwhile.
    const partial = `${cached}.${process.pid}`
    runNode(join(manifest, '../bin/asc.js'), ASSEMBLY, ...FLAGS, '--outFile', partial)
    renameSync(partial, cached)
  }
  return readFileSync(cached)
}
