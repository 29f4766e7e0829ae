/**
 * Goal: open() waits for a bucket that may come, says so, and does not wait where that cannot help.
 * Method: directories that are missing, come while open() waits, or lie below a file.
 * @slow
 */
import assert from 'node:assert/strict'
import { access, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import { Metastore, type MetastoreOptions, ReadReplica } from '../../../src/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

let root = ''
let options: MetastoreOptions
const warnings: string[] = []
let onWarning: () => Promise<void> = async () => {}

beforeEach(async () => {
  root = await temporaryDirectory()
  warnings.length = 0
  const warn = (_: object, message: string): void => {
    warnings.push(message)
    void onWarning()
  }
  options = {
    ...{ dataDir: join(root, 'data'), objectStore: `file:${join(root, 'bucket')}` },
    ...{ shards: 1, workers: 1, logger: { debug() {}, info() {}, error() {}, warn } },
  }
})
afterEach(() => rm(root, { recursive: true }))

test('a bucket that is mounted while open() waits is found', async () => {
  await (await Metastore.open(options)).close()
  await rename(join(root, 'bucket'), join(root, 'unmounted'))
  onWarning = () => rename(join(root, 'unmounted'), join(root, 'bucket'))
  await (await Metastore.open(options)).close()
  onWarning = async () => {}
  assert.deepEqual(warnings, [`open() waits for objectStore file:${join(root, 'bucket')}`])
})

test('one that does not come is UNAVAILABLE after openTimeoutMs, and is not made', async () => {
  const { clusterId, close } = await openedOnce()
  await close()
  await rename(join(root, 'bucket'), join(root, 'unmounted'))
  const missing = {
    code: 'UNAVAILABLE',
    message: /bucket did not respond within openTimeoutMs \(100/,
  }
  const { shards: _, ...given } = { ...options, openTimeoutMs: 100 }
  await assert.rejects(Metastore.open(given), missing)
  const elsewhere = { ...given, dataDir: join(root, 'other') }
  await assert.rejects(Metastore.restore({ ...elsewhere, from: { clusterId } }), missing)
  const { dataDir, objectStore, openTimeoutMs } = elsewhere
  const replica = { dataDir, objectStore, openTimeoutMs, clusterId }
  await assert.rejects(ReadReplica.open(replica), missing)
  await assert.rejects(access(join(root, 'bucket')), { code: 'ENOENT' })
})

test('a path below a file is refused without waiting', async () => {
  await writeFile(join(root, 'file'), '')
  const objectStore = `file:${join(root, 'file', 'bucket')}`
  // Longer than the test may take.
  const opening = Metastore.open({ ...options, objectStore, openTimeoutMs: 3_600_000 })
  await assert.rejects(opening, { code: 'UNAVAILABLE', message: /file\/bucket.*ENOTDIR/ })
  assert.deepEqual(warnings, [])
})

async function openedOnce(): Promise<{ clusterId: string; close: () => Promise<void> }> {
  const store = await Metastore.open(options)
  return { clusterId: store.clusterId, close: () => store.close() }
}
