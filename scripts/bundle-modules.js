/**
 * Puts all modules that a package's entries import into one file, after tsc has compiled them:
 *
 *   node scripts/bundle-modules.js src dist
 *   node scripts/bundle-modules.js broker/src broker/dist
 *
 * Node takes a millisecond to load a module, and a broker has 400. Each compiled module that is in
 * `bundle.cjs` is replaced by a few lines that export its part of the bundle. So every path can
 * still be imported, and each class exists once. Modules that only the commands, `waymark/level` or
 * an import() need stay as tsc has written them.
 *
 * The bundle is CommonJS, because that makes its constants and functions local variables, which V8
 * can fold. At the top of an ES module, esbuild's `var` counts as changeable.
 */
import { existsSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import { build } from 'esbuild'
import { preloadLine } from './test-preload.js'

const BUNDLE = 'bundle.cjs'
/** The entries, by the names under which the broker imports those of Waymark. */
const ENTRIES = { waymark: 'index.ts', 'waymark/internal': 'internal.ts' }
/** The entries of the broker's threads. Each becomes one file that loads neither bundle. */
const THREADS = ['upkeep/compaction/cleaner-thread.ts', 'log/check-thread.ts']
/** The modules of `waymark/internal` from which these threads may import. */
const THREAD_HELPERS = ['codec/hash.ts', 'shared/clock.ts', 'shared/threads/dropped-memory.ts']
const WAYMARK_SOURCE = join(import.meta.dirname, '../src')

const [source, target] = process.argv.slice(2).map(folder => resolve(folder))
const quoted = JSON.stringify

/** The path of a source's compiled file, from the folder of compiled files. */
function compiledOf(file) {
  return `./${relative(source, resolve(source, file)).replace(/\.ts$/, '.js')}`
}

/** The names that each of these modules exports, as [module, names]. */
async function exportsOf(folder, modules) {
  const { metafile } = await build({
    absWorkingDir: folder,
    entryPoints: modules,
    outdir: '.',
    format: 'esm',
    metafile: true,
    write: false,
  })
  return Object.values(metafile.outputs).map(({ entryPoint, exports }) => [entryPoint, exports])
}

/** Code that exports a module's part of a bundle. */
function exportFrom(bundle, module, names) {
  return `export const { ${names.join(', ')} } = ${bundle}[${quoted(module)}]()\n`
}

/** A module in the bundle finds files from its own place, and import() loads them from there. */
const ownPlaces = {
  name: 'own places',
  setup({ onLoad, onResolve }) {
    onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      const url = `require('node:url').pathToFileURL(__dirname + '/${compiledOf(path)}').href`
      return {
        contents: (await readFile(path, 'utf8')).replaceAll('import.meta.url', url),
        loader: 'ts',
      }
    })
    onResolve({ filter: /^\./ }, ({ kind, path, resolveDir }) => {
      if (kind !== 'dynamic-import') return undefined
      return { path: compiledOf(join(resolveDir, path)), external: true }
    })
  },
}

/** The broker requires Waymark's bundle directly: Jest cannot require an ES module. */
const waymarkBundle = {
  name: "Waymark's bundle",
  setup({ onLoad, onResolve }) {
    onResolve({ filter: /./, namespace: 'package' }, ({ path }) => ({ path, external: true }))
    onResolve({ filter: /^waymark(\/internal)?$/ }, ({ path }) => ({ path, namespace: 'package' }))
    onLoad({ filter: /./, namespace: 'package' }, async ({ path }) => {
      const [[entry, names]] = await exportsOf(WAYMARK_SOURCE, [ENTRIES[path]])
      const file = `require('node:path').join(require.resolve('waymark'), '../${BUNDLE}')`
      return { contents: exportFrom(`require(${file})`, entry, names) }
    })
  },
}

/** A thread gets its own copy of the helpers: Waymark's bundle takes far longer to load. */
const threadHelpers = {
  name: 'helpers of threads',
  setup({ onLoad, onResolve }) {
    onResolve({ filter: /^waymark\/internal$/ }, ({ path }) => ({ path, namespace: 'helpers' }))
    onLoad({ filter: /./, namespace: 'helpers' }, () => ({
      contents: THREAD_HELPERS.map(module => `export * from './${module}'`).join('\n'),
      resolveDir: WAYMARK_SOURCE,
    }))
  },
}

const common = {
  absWorkingDir: source,
  bundle: true,
  packages: 'external',
  platform: 'node',
  target: 'node20.19',
  format: 'cjs',
  plugins: [ownPlaces, waymarkBundle],
  logOverride: { 'empty-import-meta': 'error' },
  write: false,
}

/** The entries, and all modules that they import. */
async function modulesOfEntries() {
  const entryPoints = Object.values(ENTRIES).filter(entry => existsSync(join(source, entry)))
  const { metafile } = await build({ ...common, entryPoints, outdir: target, metafile: true })
  return Object.keys(metafile.inputs).filter(module => module.endsWith('.ts'))
}

/** The bundle's own entry: for each module, a function that returns its exports. */
function tableOf(modules) {
  const lines = modules.flatMap(([module, names], i) => {
    const fields = names.map(name => `${name}: m${i}.${name}`).join(', ')
    return [
      `import * as m${i} from './${module}'`,
      `exports[${quoted(module)}] = () => ({ ${fields} })`,
    ]
  })
  return lines.join('\n')
}

/**
 * esbuild calls a class that names itself `_Name`, which users would see in logs and stack traces.
 * Its option keepNames would slow down every closure.
 */
function withClassNames(code) {
  return code.replace(/^var (\w+) = class _\1\b[\s\S]*?^};$/gm, (text, name) =>
    text.replace(new RegExp(`\\b_${name}\\b`, 'g'), name),
  )
}

async function replaceCompiled([module, names]) {
  const file = join(target, compiledOf(module))
  const path = `./${relative(dirname(file), join(target, BUNDLE))}`
  const exported = exportFrom(`createRequire(import.meta.url)(${quoted(path)})`, module, names)
  const preload = preloadLine(target, 'createRequire(import.meta.url)')
  await writeFile(file, `import { createRequire } from 'node:module'\n${preload}${exported}`)
  await rm(`${file}.map`, { force: true })
}

const modules = await exportsOf(source, await modulesOfEntries())
const { outputFiles } = await build({
  ...common,
  stdin: { contents: tableOf(modules), resolveDir: source },
  outfile: join(target, BUNDLE),
  banner: { js: "'use strict';" },
  sourcemap: true,
  sourcesContent: false,
})
for (const { path, text } of outputFiles) {
  await writeFile(path, path.endsWith(BUNDLE) ? withClassNames(text) : text)
}
await Promise.all(modules.map(replaceCompiled))
for (const entry of THREADS.filter(entry => existsSync(join(source, entry)))) {
  await build({
    ...common,
    entryPoints: [entry],
    outfile: join(target, entry.replace(/ts$/, 'cjs')),
    plugins: [threadHelpers],
    define: { 'import.meta.url': '__filename' },
    banner: { js: "'use strict';" },
    sourcemap: true,
    sourcesContent: false,
    write: true,
  })
}
