/**
 * Goal: whatever needs the folder for temporary files names TMPDIR when it cannot be written.
 * Method: TMPDIR names a folder that is absent.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Broker } from 'waymark-broker'
import { Shell } from './shell.ts'

const ADVICE = /absent, cannot be written \(ENOENT\); set TMPDIR/

test('a broker in memory, and a read replica without a dataDir', async t => {
  await using shell = await Shell.open()
  const before = process.env.TMPDIR
  t.after(() => {
    if (before === undefined) delete process.env.TMPDIR
    else process.env.TMPDIR = before
  })
  const place = (name: string) => ({
    dataDir: shell.path(name),
    objectStore: `file:${join(shell.directory, `${name}-bucket`)}`,
  })
  await using source = await Broker.start({ metastore: place('source') })
  process.env.TMPDIR = shell.path('absent')
  const refusal = { code: 'INVALID_REQUEST', message: ADVICE }
  await assert.rejects(Broker.start(), refusal)
  const { objectStore } = place('source')
  const replica = { objectStore, clusterId: source.store.clusterId }
  await assert.rejects(Broker.start({ metastore: place('replica'), source: replica }), refusal)
})

test('waymark load', async () => {
  await using shell = await Shell.open()
  await shell.fails('waymark init >/dev/null; : >dump; TMPDIR=absent waymark load dump', 2, ADVICE)
})
