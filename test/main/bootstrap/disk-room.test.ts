/** Goal: on a full disk a start removes only files that nothing relies on, and no more than needed. */
import assert from 'node:assert/strict'
import { mkdir, readdir, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { join, relative, sep } from 'node:path'
import { type TestContext, test } from 'node:test'
import { segmentName } from '../../../src/codec/log/segment-header.ts'
import { DiskRoom } from '../../../src/main/bootstrap/disk-room.ts'
import { diskFull } from '../../support/fake-disk.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const MIB = 1048576
const SEGMENTS = [segmentName(2, true), segmentName(3)]

/** `count()` gives the number of files of the log, the cache and the reserve. */
async function filledDataDir(t: TestContext) {
  const path = await temporaryDirectory()
  t.after(() => rm(path, { recursive: true }))
  const [log, cache, reserve] = ['log', 'cache', 'reserve'].map(name => join(path, name))
  await mkdir(log)
  await mkdir(join(cache, 'table'), { recursive: true })
  for (const name of [...SEGMENTS, `${segmentName(1)}.spare`, `${segmentName(4)}.new`]) {
    await writeFile(join(log, name), '')
  }
  for (const name of ['a.sst', 'b.sst', 'c.sst']) {
    await writeFile(join(cache, 'table', name), '')
    await truncate(join(cache, 'table', name), 10 * MIB)
  }
  const room = new DiskRoom({ log, cache, reserve })
  await room.fillReserve(1024 * MIB)
  const count = async (): Promise<string> => {
    const entries = await readdir(path, { recursive: true, withFileTypes: true })
    const tops = entries.filter(one => one.isFile()).map(one => relative(path, one.parentPath))
    const countIn = (name: string): number => tops.filter(top => top.split(sep)[0] === name).length
    return ['log', 'cache', 'reserve'].map(countIn).join()
  }
  return { room, log, reserve, count }
}

test('make() removes spares, cached tables, the reserve, and the next log file last', async t => {
  const { room, log, count } = await filledDataDir(t)
  const seen: string[] = []
  const work = async (): Promise<void> => {
    seen.push(await count())
    throw diskFull('EDQUOT')
  }
  await assert.rejects(room.make(work), { code: 'EDQUOT' })
  assert.equal(seen.join(' '), '4,3,4 3,3,4 3,1,4 3,0,4 3,0,3 3,0,2 3,0,1 3,0,0 2,0,0')
  assert.deepEqual((await readdir(log)).sort(), SEGMENTS)
})

test('borrow() uses only the reserve, and refills it', async t => {
  const { room, count } = await filledDataDir(t)
  let attempts = 0
  const work = (): Promise<string> => (++attempts < 3 ? Promise.reject(diskFull()) : count())
  assert.equal(await room.borrow(work), '4,3,2')
  assert.equal(await count(), '4,3,4')
})

test('another error removes nothing', async t => {
  const { room, count } = await filledDataDir(t)
  const work = (): Promise<never> => Promise.reject(diskFull('EIO'))
  await assert.rejects(room.make(work), { code: 'EIO' })
  assert.equal(await count(), '4,3,4')
})

test('a reserve that a power cut has shortened is filled again', async t => {
  const { room, reserve } = await filledDataDir(t)
  const file = join(reserve, '1.reserve')
  await truncate(file, 10)
  await room.fillReserve(1024 * MIB)
  assert.equal((await stat(file)).size, MIB / 4)
})
