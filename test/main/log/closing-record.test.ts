/**
 * Goal: after close(), recovery rewrites almost nothing, and the invariants of closing-record.ts.
 * Method: the bytes that a start writes to a fake disk are counted.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { segmentName } from '../../../src/codec/log/segment-header.ts'
import type { DiskLog } from '../../../src/main/log/disk-log.ts'
import { FakeDisk } from '../../support/fake-disk.ts'
import { openLog } from './log-driver.ts'

const ENTRY = new Uint8Array(70_000).fill(7)
const RECORD_BYTES = 48
const OPTIONS = { durability: 'os', segmentBytesMax: 262_144, onFatal() {} } as const
const ioError = (): Error => Object.assign(new Error('EIO: i/o error'), { code: 'EIO' })

async function written(disk: FakeDisk, options = {}): Promise<DiskLog> {
  const log = await openLog(disk, { ...OPTIONS, ...options })
  log.setHardState(3, 5, 2)
  log.append(3, 5, 1, 0, ENTRY)
  await log.drained()
  return log
}

/** Restarts the process, and expects the whole log after a power cut that follows. */
async function rewrittenBytes(closed: FakeDisk): Promise<number> {
  const disk = closed.crashProcess()
  const open = disk.open.bind(disk)
  let sum = 0
  disk.open = async name => {
    const file = await open(name)
    const write: typeof file.write = (bytes, length, ...rest) => {
      sum += length
      file.write(bytes, length, ...rest)
    }
    return { ...file, write }
  }
  await openLog(disk, OPTIONS)
  const rebooted = disk.crashPower(() => false)
  await using log = await openLog(rebooted, OPTIONS)
  const { term, vote } = log.groupState(3) ?? {}
  assert.deepEqual([term, vote, log.groupState(0)], [5, 2, undefined])
  assert.deepEqual(log.entries(3, 1, 2, 1)[0].payload, ENTRY)
  return sum
}

for (const durability of ['os', 'fsync']) {
  test(`a start after close() rewrites one short record: ${durability}`, async () => {
    const disk = new FakeDisk(4096)
    await (await written(disk, { durability })).close()
    assert.equal(await rewrittenBytes(disk), RECORD_BYTES)
  })
}

test('a full segment gets its closing record too, and the log goes on', async () => {
  const disk = new FakeDisk(4096)
  await (await written(disk, { segmentBytesMax: 4096 })).close()
  assert.equal(await rewrittenBytes(disk.copy()), RECORD_BYTES)
  const next = await openLog(disk, OPTIONS)
  next.append(3, 5, 2, 0, ENTRY)
  await next.close()
  await using log = await openLog(disk, OPTIONS)
  assert.equal(log.lastIndex(3), 2)
})

test('a run without writes closes the append of a crashed one, once', async () => {
  const crashed = new FakeDisk(4096)
  await written(crashed)
  const disk = crashed.crashProcess()
  await (await openLog(disk, OPTIONS)).close()
  const bytes = disk.bytesOf(segmentName(1)).slice()
  await (await openLog(disk, OPTIONS)).close()
  assert.deepEqual(disk.bytesOf(segmentName(1)), bytes)
  assert.equal(await rewrittenBytes(disk), RECORD_BYTES)
})

test('a failure at any step of close() loses nothing', async () => {
  const isLong: boolean[] = []
  for (const failing of [0, 1, 2]) {
    const disk = new FakeDisk(4096)
    const log = await written(disk)
    let steps = 0
    disk.fault = step => (/^(sync|write)$/.test(step) && steps++ === failing ? ioError() : null)
    await log.close()
    isLong.push((await rewrittenBytes(disk)) > ENTRY.length)
  }
  assert.deepEqual(isLong, [true, true, false])
})

test('no closing record follows an earlier failed sync, although the last one succeeds', async () => {
  const disk = new FakeDisk(4096)
  const log = await openLog(disk, OPTIONS)
  // The truncation frees the first segment, whose removal syncs the second.
  log.append(1, 1, 1, 0, new Uint8Array(200_000))
  log.setHardState(3, 5, 2)
  log.append(3, 5, 1, 0, ENTRY)
  await log.drained()
  let syncs = 0
  disk.fault = step => (step === 'sync' && syncs++ === 0 ? ioError() : null)
  log.cut(1, 1, 1)
  await log.drained()
  await log.close()
  assert.ok((await rewrittenBytes(disk)) > ENTRY.length)
})
