/**
 * Goal: the test suite of abstract-level passes, and leaves no files behind.
 * Method: runs suite.ts as a child process, and shows its output when a test fails.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdir, rm } from 'node:fs/promises'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { directoryInMemory } from '../../support/temporary-directory.ts'

const SUITE = fileURLToPath(new URL('suite.js', import.meta.url))
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024
/** It takes some ten seconds. */
const TIMEOUT_MS = 300_000
/** Assertions of the suite of abstract-level 3.1.1 for a database with all features. */
const ASSERTIONS_MIN = 5000

test("abstract-level's suite passes, whole", async () => {
  const directory = await directoryInMemory()
  try {
    const { stdout } = await promisify(execFile)(process.execPath, [SUITE], {
      maxBuffer: OUTPUT_BYTES_MAX,
      env: { ...process.env, TMPDIR: directory, NODE_OPTIONS: '' },
      timeout: TIMEOUT_MS,
    }).catch((error: Error & { stdout: string }) => {
      const failures = error.stdout.match(/^not ok[\s\S]*?^ {2}\.\.\.$/gm) ?? [
        error.stdout.slice(-4000),
      ]
      assert.fail(`${error.message}\n${failures.join('\n')}`)
    })
    const passed = Number(/^# pass +(\d+)$/m.exec(stdout)?.[1])
    assert.ok(passed >= ASSERTIONS_MIN, `${passed} assertions passed`)
    assert.deepEqual(stdout.match(/^(# SKIP.*|ok .*# SKIP.*)$/gm), null)
    assert.deepEqual(await readdir(directory), [])
  } finally {
    await rm(directory, { recursive: true })
  }
})
