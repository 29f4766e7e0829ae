/**
 * Goal: a log needs no space in order to free space, and no crash while it frees loses an entry.
 * Method: the log's own files fill a fake disk, and nobody adds space.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { logRecordBytes } from '../../../src/codec/log/log-format.ts'
import type { DiskLog, DiskLogOptions } from '../../../src/main/log/disk-log.ts'
import { ENTRY_KIND } from '../../../src/main/log/replicated-log.ts'
import { FakeDisk } from '../../support/fake-disk.ts'
import { Random } from '../../support/random.ts'
import { bytesOf, nextTurn, nextTurnSchedule, openLog, replayed } from './log-driver.ts'

const [IDLE, OTHER_IDLE, BUSY] = [1, 2, 3]
const SEGMENT_BYTES = 4096
const MIB = 1048576
const ROWS = new Uint8Array(100)
const RETRYING = { schedule: nextTurnSchedule }

function diskOf(sizeBytes: number, pageBytes = 64): FakeDisk {
  return Object.assign(new FakeDisk(pageBytes), { sizeBytes })
}

async function turnsUntil(isDone: () => boolean): Promise<void> {
  for (let turn = 0; !isDone(); turn++) {
    assert.ok(turn < 1000, `never: ${isDone}`)
    await nextTurn()
  }
}

/** Appends rows as a follower does, until the full disk has no room for more. */
async function fill(log: DiskLog, rows: Uint8Array = ROWS): Promise<void> {
  const sizeBytes = logRecordBytes(rows.length)
  for (;;) {
    log.expectRows(log.hasRoomForRows(sizeBytes) ? 0 : sizeBytes)
    await turnsUntil(() => log.hasRoomForRows(sizeBytes) || log.isFull)
    if (!log.hasRoomForRows(sizeBytes)) return log.expectRows(0)
    log.append(BUSY, 1, log.lastIndex(BUSY) + 1, ENTRY_KIND.rows, rows)
    await log.drained()
  }
}

/** A full log whose oldest segment also has the entries of two groups without rows. */
async function fullLog(disk: FakeDisk, options: Partial<DiskLogOptions> = {}): Promise<DiskLog> {
  const log = await openLog(disk, { ...RETRYING, ...options })
  for (let index = 1; index <= 3; index++) {
    log.append(IDLE, 1, index, ENTRY_KIND.manifest, bytesOf(`manifest ${index}`.padEnd(90)))
  }
  log.append(OTHER_IDLE, 1, 1, 0, bytesOf(''))
  await fill(log)
  return log
}

async function idleEntries(log: DiskLog): Promise<string[]> {
  return (await replayed(log)).filter(entry => !entry.startsWith(`${BUSY}/`)).sort()
}

test('rows leave a quarter of the last segment, which takes the records that free the disk', async () => {
  const disk = diskOf(3 * SEGMENT_BYTES)
  await using log = await openLog(disk, RETRYING)
  for (let round = 0; round < 3; round++) {
    await fill(log)
    const index = log.lastIndex(BUSY)
    log.append(BUSY, 1, index + 1, ENTRY_KIND.manifest, new Uint8Array(SEGMENT_BYTES / 4 - 80))
    log.cut(BUSY, index + 1, 1)
    log.write()
    await turnsUntil(() => !log.isFull && log.pendingBytes === 0)
  }
  assert.ok(log.lastIndex(BUSY) > 150)
})

test('on a disk with plenty of space, rows wait for no file', async () => {
  await using log = await openLog(new FakeDisk())
  assert.ok(log.hasRoomForRows(100 * SEGMENT_BYTES))
})

test('a failed preallocation keeps no bytes, and says how many it lacks', async () => {
  const disk = diskOf(2.5 * SEGMENT_BYTES)
  await using log = await openLog(disk)
  const lacking: number[][] = []
  log.onDiskFull(sizeBytes => lacking.push([sizeBytes, disk.usedBytes]))
  await fill(log)
  assert.deepEqual(lacking[0], [SEGMENT_BYTES, 2 * SEGMENT_BYTES])
})

test('a full log names the groups with rows, and then copies the others', async () => {
  const disk = diskOf(3 * SEGMENT_BYTES)
  await using log = await fullLog(disk)
  const before = log.entries(IDLE, 1, 4, MIB)
  const { sizeBytes } = log
  for (let turn = 0; turn < 20; turn++) {
    assert.deepEqual(log.shorten(), [BUSY])
    await nextTurn()
  }
  assert.equal(log.sizeBytes, sizeBytes, 'a copy that frees nothing has taken the reserve')
  log.cut(BUSY, log.lastIndex(BUSY), 1)
  log.write()
  await turnsUntil(() => !log.isFull)
  assert.deepEqual(log.entries(IDLE, 1, 4, MIB), before)
})

for (const [durability, syncsWrites] of [
  ['fsync', true],
  ['fsync', false],
  ['os', false],
] as const) {
  const how = `'${durability}'${syncsWrites ? ', O_DSYNC' : ''}`
  test(`no power cut while a full log frees its disk loses an entry (${how})`, async () => {
    const full = diskOf(3 * SEGMENT_BYTES)
    await (await fullLog(full)).close()
    const disk = Object.assign(full.copy(), { syncsWrites })
    await using log = await openLog(disk, { ...RETRYING, durability })
    const expected = await idleEntries(log)
    assert.equal(expected.length, 4)
    const crashes: FakeDisk[] = []
    const random = new Random(1)
    log.cut(BUSY, log.lastIndex(BUSY), 1)
    log.write()
    await turnsUntil(() => {
      crashes.push(disk.copy())
      for (const percent of [0, 50, 70, 80, 90, 90, 100]) {
        crashes.push(disk.copy().crashPower(() => random.below(100) < percent))
      }
      return !log.isFull
    })
    for (const found of crashes) {
      await using again = await openLog(found, RETRYING)
      assert.deepEqual(await idleEntries(again), expected)
      again.cut(BUSY, again.lastIndex(BUSY), 1)
      again.write()
      await turnsUntil(() => !again.isFull && found.segmentCount === 1)
    }
  })
}

test('a damaged copy in the newest segment is CORRUPTION, not a torn write', async () => {
  const disk = diskOf(3 * SEGMENT_BYTES)
  const log = await fullLog(disk)
  log.cut(BUSY, log.lastIndex(BUSY), 1)
  log.write()
  await turnsUntil(() => !log.isFull)
  await log.close()
  const bytes = disk.bytesOf(disk.nameOf(3))
  bytes[Buffer.from(bytes).indexOf('manifest 3')] ^= 1
  await assert.rejects(openLog(disk), { code: 'CORRUPTION' })
})

test('rows larger than a segment get a file first, and a failure keeps the smaller one', async () => {
  const disk = diskOf(5 * SEGMENT_BYTES)
  await using log = await openLog(disk, RETRYING)
  log.expectRows(SEGMENT_BYTES)
  await turnsUntil(() => log.hasRoomForRows(SEGMENT_BYTES))
  log.expectRows(4 * SEGMENT_BYTES)
  await turnsUntil(() => log.isFull)
  assert.ok(log.hasRoomForRows(SEGMENT_BYTES) && !log.hasRoomForRows(4 * SEGMENT_BYTES))
  log.expectRows(0)
  await turnsUntil(() => !log.isFull)
  log.expectRows(1.5 * SEGMENT_BYTES)
  await turnsUntil(() => log.hasRoomForRows(1.5 * SEGMENT_BYTES) && disk.names.size === 2)
  disk.sizeBytes = disk.usedBytes
  log.append(BUSY, 1, 1, ENTRY_KIND.rows, new Uint8Array(1.5 * SEGMENT_BYTES - 40))
  log.write()
  await turnsUntil(() => log.pendingBytes === 1.5 * SEGMENT_BYTES)
})

test('a log with nothing else to remove goes on in a smaller segment', async () => {
  const disk = diskOf(3.5 * MIB, 65_536)
  await using log = await openLog(disk, { ...RETRYING, segmentBytesMax: 8 * MIB })
  const rows = new Uint8Array(200_000)
  for (let round = 0; log.lastIndex(BUSY) * rows.length < 2 * disk.sizeBytes; round++) {
    assert.ok(round < 20)
    await fill(log, rows)
    log.cut(BUSY, log.lastIndex(BUSY), 1)
    log.write()
    await turnsUntil(() => !log.isFull)
  }
})

test('a log that rows have filled to its end frees its disk with little space', async () => {
  const disk = new FakeDisk(65_536)
  const options = { ...RETRYING, segmentBytesMax: MIB }
  const before = await openLog(disk, options)
  // As release 0.8.0 does, whose rows take the reserve.
  before.append(BUSY, 1, 1, ENTRY_KIND.rows, new Uint8Array(MIB - before.sizeBytes - 40))
  disk.sizeBytes = MIB + 65_536
  await before.close()
  await using log = await openLog(disk, options)
  assert.ok(log.isFull && !log.hasRoomForRows(100))
  log.cut(BUSY, 1, 1)
  log.write()
  await turnsUntil(() => log.pendingBytes === 0 && log.hasRoomForRows(100))
})

test('a truncation that finds no room at all borrows the spare space, and returns it', async t => {
  const disk = diskOf(SEGMENT_BYTES)
  const refill = t.mock.fn(async () => {})
  const borrow = <T>(work: () => Promise<T>): Promise<T> => {
    disk.sizeBytes = 2 * SEGMENT_BYTES
    return work()
  }
  await using log = await openLog(disk, { ...RETRYING, spareSpace: { borrow, refill } })
  log.append(BUSY, 1, 1, ENTRY_KIND.rows, new Uint8Array(SEGMENT_BYTES - log.sizeBytes - 40))
  await log.drained()
  await turnsUntil(() => log.isFull)
  assert.equal(disk.sizeBytes, SEGMENT_BYTES)
  log.cut(BUSY, 1, 1)
  log.write()
  await turnsUntil(() => log.pendingBytes === 0 && !log.isFull)
  assert.equal(refill.mock.callCount(), 1)
})
