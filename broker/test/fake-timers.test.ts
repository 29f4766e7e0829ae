/**
 * Goal: a broker runs on real time, whatever a test does with the timers.
 * Method: under-fake-timers.ts as a process, which must do all its steps and end by itself.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'

const PROGRAM = fileURLToPath(new URL('./under-fake-timers.js', import.meta.url))

for (const when of ['before', 'after']) {
  test(`fake timers that are enabled ${when} the import change nothing`, async t => {
    const dataDir = await temporaryDirectory()
    t.after(() => rm(dataDir, { recursive: true }))
    const options = { timeout: 90_000 }
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [PROGRAM, when, dataDir],
      options,
    )
    assert.equal(stdout, 'started\nproduced\nfetched\njoined\ntested\nclosed\n')
  })
}
