/**
 * Goal: close() leaves no timer, thread or descriptor of any feature that an option turns on.
 * Method: all-options-process.ts, which must also end by itself.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'

test('a cluster with every option in use leaves nothing behind', async () => {
  const script = join(import.meta.dirname, 'all-options-process.js')
  const { stdout } = await promisify(execFile)(process.execPath, [script], { timeout: 240_000 })
  assert.deepEqual(JSON.parse(stdout), { files: 0, threads: 0, timers: [] })
})
