/** Goal: docs/differences.md shows the list that the differential test goes by. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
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
