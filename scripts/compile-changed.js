/**
 * Brings .build up to date in a second or two, for `npm run test:one`. esbuild strips the types of
 * the files that have changed, and a package with such a file is bundled again, so the tests run
 * the same bundles as after `npm run compile`. Only the AWS SDK is loaded from node_modules.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import { transform } from 'esbuild'

/** The stamps of the sources that .build was made from. `npm run compile` deletes this file. */
const STAMPS = '.build/stamps.json'
/** By the folder of a package's sources: the scripts that bundle it, with their arguments. */
const BUNDLING = {
  'src/': [
    ['bundle-threads.js', '.build/src'],
    ['bundle-modules.js', 'src', '.build/src'],
  ],
  'broker/src/': [['bundle-modules.js', 'broker/src', '.build/broker/src']],
}
/** esbuild writes double quotes. Imports within the strings of tests have Biome's single ones. */
const IMPORTED_SOURCE = /((?:\bfrom |\bimport[ (])"\.[^"\n]*\.c?)ts"/g

/** For each source file, a text that changes when the file does. */
export function sourceStamps() {
  const { include } = JSON.parse(readFileSync('tsconfig.test.json', 'utf8'))
  return Object.fromEntries(include.flatMap(sourcesIn).map(file => [file, stampOf(file)]))
}

function sourcesIn(folder) {
  return readdirSync(folder, { withFileTypes: true }).flatMap(entry => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : sourcesIn(path)
    return /(?<!\.d)\.c?ts$/.test(path) ? [path] : []
  })
}

function stampOf(file) {
  const stats = statSync(file, { throwIfNoEntry: false })
  return `${stats?.mtimeMs} ${stats?.size}`
}

function compiledOf(file) {
  return join('.build', file.replace(/ts$/, 'js'))
}

async function compile(file) {
  const target = compiledOf(file)
  const { code, map } = await transform(await readFile(file, 'utf8'), {
    loader: 'ts',
    target: 'es2023',
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    sourcemap: true,
    sourcefile: relative(dirname(target), file),
  })
  const mapLink = `//# sourceMappingURL=${basename(target)}.map\n`
  await mkdir(dirname(target), { recursive: true })
  await writeFile(target, code.replace(IMPORTED_SOURCE, '$1js"') + mapLink)
  await writeFile(`${target}.map`, map)
}

function runScript([script, ...args]) {
  execFileSync(process.execPath, [join(import.meta.dirname, script), ...args], { stdio: 'inherit' })
}

/**
 * Compiles the sources whose stamps differ from those of the last call.
 * @returns these sources
 * @throws esbuild's error for a source with bad syntax; the next call tries all of them again
 */
export async function compileChanged(stamps = sourceStamps()) {
  const isFirst = !existsSync(STAMPS)
  if (isFirst) rmSync('.build', { recursive: true, force: true })
  const old = isFirst ? {} : JSON.parse(readFileSync(STAMPS, 'utf8'))
  const changed = Object.keys({ ...old, ...stamps }).filter(file => old[file] !== stamps[file])
  for (const file of changed) rmSync(compiledOf(file), { force: true })

  const stale = Object.keys(BUNDLING).filter(folder => changed.some(f => f.startsWith(folder)))
  // The broker's bundle lists the exports of the store's entries.
  if (changed.some(file => /^src\/(index|internal)\.ts$/.test(file))) stale.push('broker/src/')
  // Bundling replaces compiled modules, so a package is compiled as a whole.
  const isDue = file => old[file] !== stamps[file] || stale.some(folder => file.startsWith(folder))
  const due = Object.keys(stamps).filter(isDue)
  const lanes = Array.from({ length: 16 }, async () => {
    while (due.length > 0) await compile(due.pop())
  })
  await Promise.all(lanes)
  for (const folder of new Set(stale)) BUNDLING[folder].forEach(runScript)
  if (isFirst) runScript(['link-packages.js'])
  writeFileSync(STAMPS, JSON.stringify(stamps))
  return changed
}
