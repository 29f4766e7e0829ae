/** Goal: a result names the settings that a user has to know, and its page keeps all of them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allSettingsText, settingsText } from '../../../../src/main/cli/tuning/trial-report.ts'
import type { TrialResult } from '../../../../src/main/cli/tuning/trial-result.ts'
import { allSettings, type Settings } from '../../../../src/main/config/settings.ts'

function resultWith(changes: Partial<Settings>): TrialResult {
  const settings = allSettings({ overload: 'wait', ...changes })
  return { threads: 0, settings } as TrialResult
}

test('a terminal gets threads, workers, shards, and what differs from the defaults', () => {
  const usual = resultWith({})
  assert.equal(
    settingsText(usual),
    `Settings: threads 0, workers ${usual.settings.workers}, shards 8, and otherwise the defaults.`,
  )
  assert.equal(settingsText(usual, ['threads', 'workers', 'shards']), 'Settings: the defaults.')
  assert.equal(
    settingsText(resultWith({ durability: 'os', memtableBytesMax: 2 ** 21 }), ['workers']),
    'Settings: threads 0, shards 8, durability os, memtableBytesMax 2 MiB, and otherwise the defaults.',
  )
})

test('a page gets every setting', () => {
  const result = resultWith({})
  for (const name of Object.keys(result.settings)) {
    assert.ok(allSettingsText(result).includes(` ${name} `), name)
  }
})
