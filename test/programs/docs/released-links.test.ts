/**
 * Goal: the pages and sections that a released version names in its messages, alerts, deployment
 * files and comments still exist, because its users follow those references into the newest manual.
 * Method: a list of all such references in 0.5.0 to 0.11.0, and of some moved sections. A page that
 * is named for a topic which has moved keeps an anchor, with a link to the new place.
 * To rename one of these headings, keep its old anchor beside it as `<a id="old-name"></a>`.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { anchorsOf } from './links.ts'

/** Each page below `docs`, with the anchors of the sections that are named. */
const NAMED: Record<string, readonly string[]> = {
  'broker/compatibility.md': ['known-client-issues'],
  'broker/features.md': [],
  'broker/options.md': [],
  'broker/security.md': [],
  'broker/testing.md': [],
  'getting-started.md': ['install', 'the-aws-sdk-on-node-20'],
  'inside/architecture.md': ['brokers', 'buffer-management'],
  'inside/broker.md': [],
  'inside/contributing.md': [],
  'inside/formats.md': [
    'blocks',
    'configurations',
    'entries',
    'manifests',
    'messages',
    'packs',
    'recovery',
    'tables',
    'tail-objects',
    'the-admin-port',
    'the-broker',
    'the-directory-of-packs',
    'the-log',
  ],
  'inside/replication.md': ['connections', 'groups-that-rest', 'quiescence-of-idle-groups'],
  'inside/storage.md': [
    'flush',
    'garbage-collection',
    'readers',
    'relatives',
    'shared-objects',
    'tail-shipping',
  ],
  'reference/metrics.md': [],
  'run/buckets.md': [],
  'run/cluster.md': ['the-status-page'],
  'run/commands.md': [],
  'run/deploy.md': [],
  'run/metrics.md': [],
  'run/restore.md': [],
  'run/sizing.md': ['measure-your-machine', 'add-network-latency', 'read-the-bottleneck'],
  'run/upgrade-older.md': [],
  'run/upgrade.md': ['from-010', 'from-070', 'from-080-or-070'],
  'store/calls.md': ['reads'],
  'store/errors.md': [],
  'store/guide.md': [],
  'store/options.md': [],
}

test('the pages and sections that earlier releases name still exist', () => {
  const missing = Object.entries(NAMED).flatMap(([page, named]) => {
    const anchors = anchorsOf(
      readFileSync(join(import.meta.dirname, '../../../../docs', page), 'utf8'),
    )
    return named.filter(anchor => !anchors.has(anchor)).map(anchor => `${page}#${anchor}`)
  })
  assert.deepEqual(missing, [])
})
