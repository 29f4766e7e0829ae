/** Goal: the manual shows the versions of requests that the broker offers. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { APIS } from '../../src/protocol/apis.ts'

const ROOT = join(import.meta.dirname, '../../../..')

test('docs/broker/compatibility.md names each API with its versions', () => {
  const page = readFileSync(join(ROOT, 'docs/broker/compatibility.md'), 'utf8')
  const [, table] = page.split('## Requests')[1].split('\n\n')
  const offered = Object.entries(APIS).map(
    ([name, { request }]) => `${name} ${[...new Set(request.versions)].join('–')}`,
  )
  assert.deepEqual(table.match(/\b[A-Z][A-Za-z]+ \d+(–\d+)?/g)?.sort(), offered.sort())
})
