/** Goal: a bundle runs from its cache as from its source, and a changed one never from an old cache. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'node:test'
import { temporaryDirectory } from '../support/temporary-directory.ts'

test('a bundle is loaded from its cache until its file changes', async t => {
  const folder = await temporaryDirectory()
  t.after(() => rmSync(folder, { recursive: true }))
  const [program, bundle] = ['code-cache.cjs', 'bundle.cjs'].map(name => join(folder, name))
  for (const name of ['code-cache.cjs', 'v8-flags.cjs']) {
    copyFileSync(join(import.meta.dirname, name), join(folder, name))
  }
  writeFileSync(join(folder, 'late.mjs'), "export const word = 'imported'")
  const write = (word: string, time: number): void => {
    const later = `const later = async () => '${word} ' + (await import(late)).word`
    writeFileSync(bundle, `const late = './late.mjs'\n${later}\nlater().then(console.log)`)
    utimesSync(bundle, time, time)
  }
  const node = (...args: string[]): string =>
    execFileSync(process.execPath, args, { cwd: folder, encoding: 'utf8' })
  write('old', 1)
  node(program, bundle)
  // Only a bundle that hides its change shows that the cache is used.
  write('new', 1)
  assert.equal(node('--require', program, bundle), 'old imported\n')
  const tuned = "require('./v8-flags.cjs')(); require('./bundle.cjs')"
  assert.equal(node('--require', program, '--eval', tuned), 'old imported\n')
  write('new', 2)
  assert.equal(node('--require', program, bundle), 'new imported\n')
})
