/** Runs tsc, and keeps track of the sources that .build was made from. */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'

const TSC = join(createRequire(import.meta.url).resolve('typescript/package.json'), '../bin/tsc')
const STAMPS = '.build/stamps.json'
/** A change to one of these outdates all of .build. */
const RECIPE = [
  ...['scripts/assemble.js', 'scripts/build.js', 'scripts/bundle.js'],
  ...['tsconfig.json', 'tsconfig.test.json'],
  ...['assembly/lz4.ts', 'assembly/records.ts', 'broker/assembly/loops.ts'],
]

/** Ends this process if the program fails. */
export function runNode(...args) {
  const { status } = spawnSync(process.execPath, args, { stdio: ['ignore', 2, 2] })
  if (status !== 0) process.exit(status ?? 1)
}

export const tsc = (...args) => runNode(TSC, ...args)

/** Compiles these sources into .build. What is left of a deleted one is removed. */
export function compileFiles(sources) {
  for (const file of sources) rmSync(`.build/${file.slice(0, -2)}js`, { force: true })
  const files = sources.filter(file => existsSync(file)).map(file => `../${file}`)
  if (files.length === 0) return
  // No types are checked, so tsc need not read what the files import.
  const compilerOptions = { noResolve: true, types: [] }
  const config = { extends: '../tsconfig.test.json', compilerOptions, include: [], files }
  writeFileSync('.build/tsconfig.due.json', JSON.stringify(config))
  tsc('-p', '.build/tsconfig.due.json')
}

/** For each source, and for the way to build, a text that changes when it does. */
export function sourceStamps(bundled) {
  const { include } = JSON.parse(readFileSync('tsconfig.test.json', 'utf8'))
  const files = Object.fromEntries(include.flatMap(sourcesIn).map(file => [file, stampOf(file)]))
  return { recipe: `${bundled} ${RECIPE.map(stampOf)}`, files }
}

export function readStamps() {
  return existsSync(STAMPS) ? JSON.parse(readFileSync(STAMPS, 'utf8')) : {}
}

export function writeStamps(stamps) {
  writeFileSync(STAMPS, JSON.stringify(stamps))
}

export function sourcesIn(folder) {
  return readdirSync(folder, { withFileTypes: true }).flatMap(entry => {
    const path = `${folder}/${entry.name}`
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : sourcesIn(path)
    return /(?<!\.d)\.c?ts$/.test(path) ? [path] : []
  })
}

function stampOf(file) {
  const stats = statSync(file, { throwIfNoEntry: false })
  return `${stats?.mtimeMs} ${stats?.size}`
}
