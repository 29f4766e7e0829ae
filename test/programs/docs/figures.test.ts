/**
 * Goal: the manual's figures are the recorded measurements, and all are of one version and machine.
 * Method: writes the figures into the pages again, and gives the writer faulty records.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ratio } from '../../../bench/publish/markdown.ts'
import { BLOCKS, PAGES, withFigures } from '../../../bench/publish/pages.ts'
import { RESULTS_FILE, Results } from '../../../bench/publish/results.ts'
import { ROOT } from '../../main/cli/shell.ts'

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const recorded = read(RESULTS_FILE)

test('the pages show the recorded figures, each block once', () => {
  const results = new Results(recorded).all()
  for (const page of PAGES) {
    const advice = `${page}: run npm run dev -- bench:publish --only none`
    assert.equal(withFigures(read(page), results), read(page), advice)
  }
  const names = PAGES.flatMap(page => [...read(page).matchAll(/<!-- figures: (.+) -->/g)])
  assert.deepEqual(names.map(([, name]) => name).sort(), Object.keys(BLOCKS).sort())
  assert.equal(new Results(recorded).toString(), recorded)
})

test('no page is written from runs of two versions, or without a run', () => {
  const mixed = recorded.replace(/("run":"cold","version":)"[^"]*"/, '$1"0.0.1"')
  assert.throws(() => new Results(mixed).all(), /one version and machine:[\s\S]*\ncold: 0\.0\.1 on/)
  assert.throws(() => new Results('').all(), /scale,sustained,store,.*: not measured/)
})

test('a standalone run may be of another version, which its table names', () => {
  const mixed = recorded.replace(/("run":"sustained","version":)"[^"]*"/, '$1"0.0.1"')
  const page = withFigures(read('docs/run/benchmarks.md'), new Results(mixed).all())
  assert.equal(page.split('for version 0.0.1, on').length, 2)
})

test('a missing peer and an unknown marker are named', () => {
  const lines = recorded.split('\n').filter(line => !line.includes('"store":"lmdb"'))
  const results = new Results(lines.join('\n')).all()
  assert.throws(() => withFigures(read('README.md'), results), /the run \w+ has no case .* of lmdb/)
  const page = '<!-- figures: tea -->\n<!-- end of figures -->'
  assert.throws(() => withFigures(page, results), /no figures named 'tea'/)
})

test('a ratio is bold where the peer is faster, however slightly', () => {
  assert.deepEqual([0.5, 0.999, 1, 12.3].map(ratio), ['**0.5**', '**0.99**', '1', '12'])
})
