/** Goal: a node keeps the racks of the other members over a restart, in a stable format. */
import assert from 'node:assert/strict'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { Racks } from '../../../src/main/cluster/racks.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const NO_LOGGER = { debug() {}, info() {}, warn() {}, error() {} }
const GOLDEN =
  '{"format":"waymark-racks","version":1,"members":[{"nodeId":2,"rack":"b"}],' +
  '"checksum":"5f3feaae597204e8"}\n'

test('only a node with a rack keeps a file, and it may be damaged', async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  const open = (rack?: string) => Racks.open({ nodeId: 1, rack, dataDir, logger: NO_LOGGER })
  const without = await open()
  without.learn(2, 'b')
  await without.written()
  assert.deepEqual([without.of(2), await readdir(dataDir)], ['b', []])

  const racks = await open('a')
  racks.learn(2, 'b')
  racks.learn(3, 'c')
  racks.learn(3, undefined)
  await racks.written()
  const path = join(dataDir, 'racks.json')
  assert.equal(await readFile(path, 'utf8'), GOLDEN)
  const again = await open('a')
  assert.deepEqual(
    [1, 2, 3].map(id => again.of(id)),
    ['a', 'b', undefined],
  )
  await writeFile(path, 'damaged')
  assert.equal((await open('a')).of(2), undefined)
})
