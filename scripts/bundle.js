/**
 * Makes a compiled package start faster. Node takes a millisecond to load a module, in each thread
 * anew, and a broker has 400.
 *
 *  - All modules that the entries import go into `bundle.cjs`. The compiled file of each is replaced
 *    by a stub that exports its part, so every path can be imported, and each class exists once.
 *    What only the commands, `waymark/level` or an import() need stays as tsc has written it.
 *  - A thread's entry is `<name>-thread.cts`, which imports `<name>-worker.ts`. Each of the two
 *    becomes one file.
 *
 * Bundles are CommonJS: their constants are then local variables, which V8 can fold, and a thread
 * starts without Node's loader of ES modules.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative, resolve, sep } from 'node:path'
import { build, transform } from 'esbuild'
import { sourcesIn } from './compile.js'

const BUNDLE = 'bundle.cjs'
/** The entries, by the names under which the broker imports those of the store. */
const ENTRIES = { waymark: 'index.ts', 'waymark/internal': 'internal.ts' }
const STORE = join(import.meta.dirname, '../src')
const COMMON = {
  bundle: true,
  packages: 'external',
  platform: 'node',
  target: 'node20.19',
  format: 'cjs',
  banner: { js: "'use strict';" },
  sourcemap: true,
  logOverride: { 'empty-import-meta': 'error' },
}

const quoted = JSON.stringify
const specifierOf = (folder, file) => `./${relative(folder, file).split(sep).join('/')}`
const withEnding = (file, ending) => file.slice(0, file.lastIndexOf('.')) + ending
const plugin = (setup, ...more) => ({ name: setup.name, setup: build => setup(build, ...more) })

/**
 * @param source the folder of a package's sources
 * @param target where tsc has compiled them to
 * @param generated the code that replaces some of its modules, by their paths in `source`
 */
export async function bundle(source, target, generated) {
  const replacing = plugin(useGenerated, resolve(source), generated)
  await bundleModules(resolve(source), resolve(target), replacing)
  await bundleThreads(resolve(source), resolve(target), replacing)
}

async function bundleModules(source, target, replacing) {
  const plugins = [replacing, plugin(keepPlaces, source), plugin(requireStore)]
  const options = { ...COMMON, absWorkingDir: source, plugins }
  const entryPoints = Object.values(ENTRIES).filter(entry => existsSync(join(source, entry)))
  const { inputs } = await metafileOf({ ...options, entryPoints, sourcemap: false })
  const files = Object.keys(inputs).filter(file => file.endsWith('.ts'))
  const modules = await exportsOf(source, files)
  const stdin = { contents: tableOf(modules), resolveDir: source }
  await build({ ...options, stdin, outfile: join(target, BUNDLE) })
  for (const [module, names] of modules) {
    const file = join(target, withEnding(module, '.js'))
    const path = quoted(specifierOf(dirname(file), join(target, BUNDLE)))
    const stub = exportFrom(`createRequire(import.meta.url)(${path})`, module, names)
    writeFileSync(file, `import { createRequire } from 'node:module'\n${stub}`)
    rmSync(`${file}.map`, { force: true })
  }
}

async function bundleThreads(source, target, replacing) {
  const entries = sourcesIn(source).filter(file => file.endsWith('-thread.cts'))
  const workers = entries.map(file => `${file.slice(0, -'thread.cts'.length)}worker.ts`)
  const options = {
    ...COMMON,
    outbase: source,
    outdir: target,
    outExtension: { '.js': '.cjs' },
    define: { 'import.meta.url': '__filename' },
  }
  const plugins = source === STORE ? [replacing] : [replacing, plugin(copyHelpers)]
  await build({ ...options, entryPoints: workers, plugins })
  await build({
    ...options,
    entryPoints: entries,
    plugins: [plugin(keepWorkerApart)],
    supported: { 'dynamic-import': false },
  })
}

async function metafileOf(options) {
  return (await build({ ...options, outdir: '.', metafile: true, write: false })).metafile
}

/** The names that each of these modules exports, as [module, names]. */
async function exportsOf(absWorkingDir, entryPoints) {
  const { outputs } = await metafileOf({ absWorkingDir, entryPoints, format: 'esm' })
  return Object.values(outputs).map(({ entryPoint, exports }) => [entryPoint, exports])
}

/**
 * The bundle's own entry: for each module, a function that returns its exports.
 *
 * esbuild calls a class that refers to itself `_Name`. Only the public classes get their names back:
 * that slows down a class's static members, and esbuild's keepNames slows down every closure.
 */
function tableOf(modules) {
  const lines = modules.flatMap(([module, names], i) => [
    `import * as m${i} from './${module}'`,
    `exports[${quoted(module)}] = () => ({ ${names.map(name => `${name}: m${i}.${name}`)} })`,
  ])
  return `${lines.join('\n')}
    for (const [name, value] of Object.entries(exports['index.ts']())) {
      if (value?.name === '_' + name) Object.defineProperty(value, 'name', { value: name })
    }`
}

/** Code that exports a module's part of a bundle. */
function exportFrom(bundle, module, names) {
  return `export const { ${names.join(', ')} } = ${bundle}[${quoted(module)}]()\n`
}

function useGenerated({ onLoad }, source, generated) {
  for (const [module, contents] of Object.entries(generated)) {
    onLoad({ filter: new RegExp(basename(module)) }, ({ path }) =>
      path === join(source, module) ? { contents } : undefined,
    )
  }
}

/** A module in the bundle has the URL of its compiled file, and import() loads compiled files. */
function keepPlaces({ onLoad, onResolve }, source) {
  const compiledOf = file => specifierOf(source, withEnding(file, '.js'))
  onLoad({ filter: /\.ts$/ }, async ({ path }) => {
    const text = readFileSync(path, 'utf8')
    if (!text.includes('import.meta.url')) return undefined
    const file = `__dirname + ${quoted(`/${compiledOf(path)}`)}`
    const { code } = await transform(text, {
      loader: 'ts',
      target: COMMON.target,
      define: { 'import.meta.url': 'moduleUrl' },
      banner: `const moduleUrl = require('node:url').pathToFileURL(${file}).href;`,
      sourcemap: 'inline',
      sourcefile: specifierOf(dirname(path), path),
    })
    return { contents: code }
  })
  onResolve({ filter: /^\./ }, ({ kind, path, resolveDir }) => {
    if (kind !== 'dynamic-import') return undefined
    return { path: compiledOf(join(resolveDir, path)), external: true }
  })
}

/** The broker requires the store's bundle directly: Jest cannot require an ES module. */
function requireStore({ onLoad, onResolve }) {
  onResolve({ filter: /./, namespace: 'store' }, ({ path }) => ({ path, external: true }))
  onResolve({ filter: /^waymark(\/internal)?$/ }, ({ path }) => ({ path, namespace: 'store' }))
  onLoad({ filter: /./, namespace: 'store' }, async ({ path }) => {
    const [[entry, names]] = await exportsOf(STORE, [ENTRIES[path]])
    const file = `require('node:path').join(require.resolve('waymark'), '../${BUNDLE}')`
    return { contents: exportFrom(`require(${file})`, entry, names) }
  })
}

/** A thread of the broker gets a copy of the helpers it uses: the store's bundle is slow to load. */
function copyHelpers({ onResolve }) {
  const internal = join(STORE, 'internal.ts')
  onResolve({ filter: /^waymark\/internal$/ }, () => ({ path: internal, sideEffects: false }))
  // No helper has an import(). Following those of other modules would make the helpers load lazily.
  onResolve({ filter: /^\./ }, ({ kind, path, importer }) =>
    kind === 'dynamic-import' && importer.startsWith(STORE) ? { path, external: true } : undefined,
  )
}

/** In one file, the constants behind the import() would become variables, which V8 cannot fold. */
function keepWorkerApart({ onResolve }) {
  onResolve({ filter: /-worker\.ts$/ }, ({ path }) => ({
    path: withEnding(path, '.cjs'),
    external: true,
  }))
}
