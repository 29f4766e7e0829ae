/** Goal: the generated pages of metrics, alerts and differences from Kafka are current. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ROOT } from '../../main/cli/shell.ts'
import { referencePages } from './reference.ts'

test('the pages of metrics and differences are as the code makes them', async () => {
  for (const [path, text] of await referencePages()) {
    const advice = `${path} is out of date: run npm run dev -- docs:reference`
    assert.equal(readFileSync(join(ROOT, path), 'utf8'), text, advice)
    assert.doesNotMatch(text, /\bundefined\b/, path)
  }
})
