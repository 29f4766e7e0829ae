/**
 * Tells cheaply whether the API reference is out of date. The fingerprint of a source file is a
 * hash of its declarations with their doc comments, so a change to a body does not alter it.
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export const ROOT = join(import.meta.dirname, '../..')
/** The fingerprints of the reference's pages, and of the sources from which they were written. */
export const RECORD = join(import.meta.dirname, 'fingerprints.json')

/** @param files sources and pages, relative to `root` */
export function fingerprintsOf(files, root = ROOT) {
  const outDir = mkdtempSync(join(tmpdir(), 'waymark-api-'))
  try {
    const isSource = file => file.endsWith('.ts')
    const compilerOptions = {
      target: 'es2023',
      module: 'preserve',
      lib: ['es5'],
      types: [],
      noCheck: true,
      noResolve: true,
      declaration: true,
      emitDeclarationOnly: true,
      rootDir: root,
      outDir,
    }
    const config = join(outDir, 'tsconfig.json')
    const sources = files.filter(isSource).map(file => join(root, file))
    writeFileSync(config, JSON.stringify({ compilerOptions, files: sources }))
    execFileSync(join(ROOT, 'node_modules/.bin/tsc'), ['-p', config], { encoding: 'utf8' })
    const pathOf = file =>
      isSource(file) ? join(outDir, file.replace(/\.ts$/, '.d.ts')) : join(root, file)
    return Object.fromEntries(files.map(file => [file, hashOf(readFileSync(pathOf(file)))]))
  } finally {
    rmSync(outDir, { recursive: true })
  }
}

function hashOf(bytes) {
  return createHash('sha256').update(bytes).digest('hex').slice(0, 12)
}
