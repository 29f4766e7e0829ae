/**
 * Goal: docs/reference/api shows the present types and doc comments, and nobody has edited it.
 * Method: TypeDoc is slow, and not installed with the project. So the run that writes the pages
 * records fingerprints of them and of the declarations that it has read, and these are made again.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { pathToFileURL } from 'node:url'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

type Fingerprints = Record<string, string>

const script = join(import.meta.dirname, '../../../../scripts/api/fingerprints.js')
const { fingerprintsOf, RECORD } = (await import(pathToFileURL(script).href)) as {
  fingerprintsOf(files: string[], root?: string): Fingerprints
  RECORD: string
}

test('the API reference is up to date', () => {
  const recorded: Fingerprints = JSON.parse(readFileSync(RECORD, 'utf8'))
  const files = Object.keys(recorded)
  assert.ok(files.includes('src/api.ts') && files.includes('docs/reference/api/waymark.md'))
  const present = fingerprintsOf(files)
  const changed = files.filter(file => present[file] !== recorded[file])
  assert.deepEqual(changed, [], `run npm run dev -- docs:api, because of ${changed.join(', ')}`)
})

test('a fingerprint follows signatures and doc comments, but not bodies', async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const sources = {
    'first.ts': '/** Counts. */\nexport function count(): number { return 1 }',
    'body.ts': '/** Counts. */\nexport function count(): number { return 2 }',
    'comment.ts': '/** Adds. */\nexport function count(): number { return 1 }',
    'signature.ts': '/** Counts. */\nexport function count(n: number): number { return 1 }',
  }
  for (const [file, text] of Object.entries(sources)) await writeFile(join(directory, file), text)
  const [first, ...others] = Object.values(fingerprintsOf(Object.keys(sources), directory))
  assert.deepEqual(
    others.map(other => other === first),
    [true, false, false],
  )
})
