/**
 * Goal: the benchmark of upkeep on a large store keeps working, and only its turns with upkeep have
 * any. Method: it runs in its small mode, in which it checks the offset of each message.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Turn } from '../bench/large-store.ts'

const PROGRAM = fileURLToPath(new URL('../bench/large-store.js', import.meta.url))

test('a turn without upkeep, and one with it', async t => {
  const directory = mkdtempSync(join(tmpdir(), 'waymark-large-store-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const json = join(directory, 'figures.json')
  const args = [PROGRAM, '--small', '--stores', directory, '--json', json]
  await promisify(execFile)(process.execPath, args, { timeout: 120_000 })
  const { turns } = JSON.parse(readFileSync(json, 'utf8')) as { turns: Turn[] }
  assert.deepEqual(
    turns.map(({ hasUpkeep }) => hasUpkeep),
    [false, true],
  )
  for (const { hasUpkeep, droppedRounds, upkeepWaitSeconds, upkeepFailures, p99Ms } of turns) {
    // On a busy machine the first pass may still be under way.
    assert.equal(droppedRounds > 0 || upkeepWaitSeconds > 0, hasUpkeep)
    assert.equal(upkeepFailures, 0)
    assert.ok(p99Ms > 0)
  }
})
