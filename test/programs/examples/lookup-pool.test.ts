/**
 * Goal: the pool's threads answer, and the example leaves nothing. Method: runs it as it is.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const PROGRAM = new URL('../../../examples/lookup-pool/lookup-pool.js', import.meta.url)

test('threads of a pool find what the main thread has committed', { timeout: 60_000 }, async () => {
  const directory = await temporaryDirectory()
  try {
    const env = { ...process.env, TMPDIR: directory }
    const { stdout } = await promisify(execFile)(process.execPath, [fileURLToPath(PROGRAM)], {
      env,
    })
    // The main thread has the id 0.
    assert.match(stdout, /^(thread [1-9]\d*: offsets \d+, \d+, \d+ are in [0-9a-f-]{36}\n){3}$/)
    assert.deepEqual(readdirSync(directory), [])
  } finally {
    await rm(directory, { recursive: true })
  }
})
