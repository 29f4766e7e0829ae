/**
 * Goal: the benchmark of buckets keeps working, and its events compress about as real ones do.
 * Method: it runs in its small mode, in which it checks each offset, batch and row.
 * @slow
 * @release
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { benchSmall, casesOf } from '../../test/programs/bench-program.ts'
import { eventBatches } from '../bench/clients/events.ts'

test('each load gets its figures', async () => {
  const { figures } = await benchSmall(['buckets', '--codecs', 'lz4'])
  assert.deepEqual(casesOf(figures), { produce: 1, backlog: 1, flush: 1, lookups: 1, gets: 3 })
  for (const { details = {} } of figures.filter(({ store }) => store === 'waymark')) {
    assert.ok(details['all us'] > 0)
    assert.ok(process.platform !== 'linux' || (details['main us'] > 0 && details['io us'] > 0))
  }
})

test('events shrink to between a half and a sixth', () => {
  for (const codec of ['lz4', 'gzip'] as const) {
    const [{ bytes, eventBytes }] = eventBatches(codec, 1, 400)
    const ratio = eventBytes / bytes.length
    assert.ok(ratio > 2 && ratio < 6, `${codec}: ${ratio}`)
  }
})
