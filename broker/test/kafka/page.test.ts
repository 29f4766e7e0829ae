/** Goal: the docs show the list that the differential test goes by, and the broker's versions. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { APIS } from '../../src/protocol/apis.ts'
import { SECTIONS, tables } from './known/list.ts'

const ROOT = join(import.meta.dirname, '../../../../broker')

test('the page of differences ends with the list', () => {
  const page = readFileSync(join(ROOT, 'docs/differences.md'), 'utf8')
  assert.equal(page.slice(page.indexOf(`## ${Object.keys(SECTIONS)[0]}\n`)), tables())
})

test('the page names the version of Kafka that is installed for the test', () => {
  const pom = readFileSync(join(ROOT, 'test/kafka/pom.xml'), 'utf8')
  const version = /<kafka\.version>(.+)</.exec(pom)?.[1]
  assert.ok(readFileSync(join(ROOT, 'docs/differences.md'), 'utf8').includes(`Kafka ${version}`))
})

test('docs/requests.md names each API with its versions', () => {
  const page = readFileSync(join(ROOT, 'docs/requests.md'), 'utf8')
  const table = page.slice(page.indexOf('## APIs'), page.indexOf('## Versions'))
  const offered = Object.entries(APIS).map(
    ([name, { request }]) => `${name} ${[...new Set(request.versions)].join('–')}`,
  )
  assert.deepEqual(table.match(/\b[A-Z][A-Za-z]+ \d+(–\d+)?/g)?.sort(), offered.sort())
})
