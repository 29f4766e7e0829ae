/** Goal: the overview of formats names the versions that this release writes. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ADMIN_VERSIONS } from '../../../src/codec/net/admin-format.ts'
import { WIRE_VERSIONS } from '../../../src/codec/net/frame-format.ts'
import { TABLE_VERSION } from '../../../src/codec/table/table-format.ts'
import { DATA_FORMAT_MAX } from '../../../src/codec/versions.ts'
import { projectRoot } from '../../support/project-root.ts'

test('the table of formats has the newest versions', () => {
  const lines = readFileSync(join(projectRoot, 'docs/inside/formats.md'), 'utf8').split('\n')
  for (const [name, version] of Object.entries({
    'the *data format*': DATA_FORMAT_MAX,
    '[tables]': TABLE_VERSION,
    '[messages]': WIRE_VERSIONS.newest,
    '[the admin port]': ADMIN_VERSIONS.newest,
  })) {
    const row = lines.find(line => line.startsWith(`| ${name}`)) ?? assert.fail(name)
    assert.equal(Number.parseInt(row.split('|')[2], 10), version, name)
  }
})
