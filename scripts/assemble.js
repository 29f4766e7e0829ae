/** Compiles the packages' AssemblyScript. The compiler takes seconds, so its result is cached. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { runNode } from './compile.js'

/** The modules that get the results. Their sources export an empty text instead. */
const BINARIES = [
  {
    module: 'codec/lz4-binary.ts',
    name: 'LZ4_BASE64',
    assembly: 'assembly/lz4.ts',
    ownFlags: ['--importMemory'],
  },
  {
    module: 'codec/table/records-binary.ts',
    name: 'RECORDS_BASE64',
    assembly: 'assembly/records.ts',
    ownFlags: ['--importMemory'],
  },
  {
    module: 'compression/loops-binary.ts',
    name: 'LOOPS_BASE64',
    assembly: 'broker/assembly/loops.ts',
  },
]

const CACHE = 'node_modules/.cache/waymark'
const FLAGS = ['-O3', '--runtime', 'stub', '--noAssert', '--enable', 'simd']

/**
 * @param source the folder of a package's sources
 * @returns the code that replaces some of its modules, by their paths in that folder
 */
export function assemble(source) {
  const code = ({ name, assembly, ownFlags = [] }) =>
    `export const ${name} = '${binary(assembly, [...FLAGS, ...ownFlags]).toString('base64')}'\n`
  const own = BINARIES.filter(({ module }) => existsSync(join(source, module)))
  return Object.fromEntries(own.map(one => [one.module, code(one)]))
}

function binary(assembly, flags) {
  const manifest = createRequire(import.meta.url).resolve('assemblyscript/package.json')
  const inputs = [readFileSync(manifest), flags, readFileSync(assembly)].join('\n')
  const cached = join(CACHE, `${createHash('sha256').update(inputs).digest('hex')}.wasm`)
  if (!existsSync(cached)) {
    mkdirSync(CACHE, { recursive: true })
    // Another build may look into the cache meanwhile.
    const partial = `${cached}.${process.pid}`
    runNode(join(manifest, '../bin/asc.js'), assembly, ...flags, '--outFile', partial)
    renameSync(partial, cached)
  }
  return readFileSync(cached)
}
