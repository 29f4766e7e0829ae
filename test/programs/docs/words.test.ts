/** Goal: a search of the manual for the field's word finds the page that tells of the thing. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

const PAGES = {
  WAL: 'docs/inside/storage.md',
  SSTable: 'docs/inside/formats.md',
  backpressure: 'docs/store/errors.md',
  'write stall': 'docs/inside/storage.md',
  'hedged request': 'docs/inside/storage.md',
  'gray failure': 'docs/run/cluster.md',
  quiescence: 'docs/inside/replication.md',
  'preferred leader': 'docs/inside/replication.md',
  'diskless Kafka': 'broker/README.md',
}

const read = (page: string) => readFileSync(join(import.meta.dirname, '../../../..', page), 'utf8')

for (const [word, page] of Object.entries(PAGES)) {
  test(`"${word}" is on its page and in the glossary`, () => {
    assert.ok(read(page).includes(word))
    assert.ok(read('docs/concepts.md').split('## Glossary')[1].includes(`| ${word}`))
  })
}
