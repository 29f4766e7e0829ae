/**
 * Goal: the benchmark of upkeep on a large store keeps working, and only its turns with upkeep have
 * any. Method: it runs in its small mode, in which it checks the offset of each message.
 * @slow
 * @release
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { benchSmall, targetsWithoutValue } from '../../test/programs/bench-program.ts'

test('a turn without upkeep, and one with it', async t => {
  const directory = mkdtempSync(join(tmpdir(), 'waymark-large-store-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const { figures } = await benchSmall(['upkeep', '--stores', directory])
  assert.deepEqual(
    Array.from(figures, ({ variant }) => variant),
    ['without upkeep', 'with upkeep'],
  )
  assert.deepEqual(targetsWithoutValue(figures), [])
  for (const { variant, details = {} } of figures) {
    // On a busy machine the first pass may still be under way.
    const hasUpkeep = details.droppedRounds > 0 || details.upkeepWaitSeconds > 0
    assert.equal(hasUpkeep, variant === 'with upkeep')
    assert.equal(details.upkeepFailures, 0)
    assert.ok(details['ms p99'] > 0)
  }
})
