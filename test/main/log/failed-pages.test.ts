/**
 * Goal: whatever recovery accepts is on the disk before anything follows it, although the pages of a
 * failed sync stay readable and count as clean.
 * Method: a sync fails, only the process restarts, more is written, and then the cache is lost. A
 * second fault strikes at each step of the recovery in between.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { markLeftovers, segmentName } from '../../../src/codec/log/segment-header.ts'
import type { DiskLog, DiskLogOptions } from '../../../src/main/log/disk-log.ts'
import { FakeDisk } from '../../support/fake-disk.ts'
import { bytesOf, openLog, replayed } from './log-driver.ts'

type Options = Partial<DiskLogOptions>

const FIRST = segmentName(1)
const ioError = (): Error => Object.assign(new Error('EIO: i/o error'), { code: 'EIO' })
/** Each entry spans several pages. */
const textOf = (name: string): string => name.padEnd(200, '.')

function append(log: DiskLog, ...names: string[]): Promise<void> {
  for (const name of names) log.append(1, 1, log.lastIndex(1) + 1, 0, bytesOf(textOf(name)))
  return log.drained()
}

async function namesIn(disk: FakeDisk): Promise<string[]> {
  await using log = await openLog(disk)
  return (await replayed(log)).map(entry => entry.replace(/^.*:|\.+$/g, ''))
}

/** The disk of a process that has acknowledged 'a', and has died of a failed sync of 'b' and 'c'. */
async function afterFailedSync(syncsWrites: boolean, options: Options = {}): Promise<FakeDisk> {
  const disk = new FakeDisk()
  disk.syncsWrites = syncsWrites
  const log = await openLog(disk, { ...options, onFatal() {} })
  await append(log, 'a')
  disk.fault = operation => (operation === 'sync' ? ioError() : null)
  await append(log, 'b', 'c').catch(() => {})
  await log.close()
  assert.notDeepEqual(disk.copy().reboot().bytesOf(FIRST), disk.bytesOf(FIRST))
  return disk.crashProcess()
}

/** The disk after a power cut that has lost the beginning of 'b', but has kept 'c' and 'd'. */
async function afterTornWrite(hasLeftovers: boolean): Promise<FakeDisk> {
  const whole = new FakeDisk()
  const log = await openLog(whole)
  await append(log, 'a')
  const tornAt = log.sizeBytes
  await append(log, 'b', 'c', 'd')
  const end = log.sizeBytes
  await log.close()
  const bytes = whole.bytesOf(FIRST).fill(0, tornAt, tornAt + 64)
  if (hasLeftovers) markLeftovers(bytes.fill(0xaa, end))
  // Each record ends with a page, so the next append does not write the page of a torn record.
  const disk = new FakeDisk(8)
  disk.place(FIRST, bytes)
  return disk
}

/** Yields the disk after a recovery whose first sync has failed, then its second, and so on. */
async function* afterFailedRecoveries(disk: FakeDisk): AsyncGenerator<FakeDisk> {
  for (let failing = 0; ; failing++) {
    const copy = disk.copy()
    let syncs = 0
    copy.fault = operation => (operation === 'sync' && syncs++ === failing ? ioError() : null)
    const outcome = await openLog(copy).catch((error: Error) => error)
    if (!(outcome instanceof Error)) {
      assert.ok(failing > 0)
      return await outcome.close()
    }
    assert.equal(outcome.message, `EIO: i/o error '${FIRST}'`)
    yield copy
  }
}

/** Acknowledges 'new', and then loses the power. */
async function namesAfterNextLife(disk: FakeDisk): Promise<string[]> {
  await append(await openLog(disk), 'new')
  return await namesIn(disk.crashPower(() => false))
}

for (const syncsWrites of [false, true]) {
  const kind = syncsWrites ? 'O_DSYNC' : 'fdatasync'

  test(`an append whose sync has failed is written again: ${kind}`, async () => {
    const disk = await afterFailedSync(syncsWrites)
    assert.deepEqual(await namesAfterNextLife(disk), ['a', 'b', 'c', 'new'])
  })

  test(`a failed rewrite is repeated, and loses nothing with the power: ${kind}`, async () => {
    for await (const disk of afterFailedRecoveries(await afterFailedSync(syncsWrites))) {
      assert.deepEqual(await namesAfterNextLife(disk.copy().reboot()), ['a', 'new'])
      assert.deepEqual(await namesAfterNextLife(disk.crashProcess()), ['a', 'b', 'c', 'new'])
    }
  })
}

test("with durability 'os', all that the failed sync covered is written again", async () => {
  const disk = await afterFailedSync(false, { durability: 'os' })
  assert.deepEqual(await namesAfterNextLife(disk), ['a', 'b', 'c', 'new'])
})

test('the rewrite needs no space', async () => {
  const disk = await afterFailedSync(false)
  disk.sizeBytes = disk.usedBytes
  assert.deepEqual(await namesAfterNextLife(disk), ['a', 'b', 'c', 'new'])
})

test('a power cut during the rewrite keeps an append that was acknowledged', async () => {
  const disk = new FakeDisk()
  await append(await openLog(disk), 'a', 'b')
  const restarted = disk.crashProcess()
  let pages = 0
  const cut = await new Promise<FakeDisk>(resolve => {
    restarted.fault = operation => {
      if (operation === 'sync') resolve(restarted.crashPower(() => pages++ % 2 === 0))
      return null
    }
    void openLog(restarted)
  })
  assert.ok(pages > 4)
  assert.deepEqual(await namesIn(cut), ['a', 'b'])
})

for (const hasLeftovers of [false, true]) {
  test(`a torn write does not return after its zeros have failed: leftovers ${hasLeftovers}`, async () => {
    // 'new' is as long as 'b', so 'c' would follow it as a valid record.
    for await (const once of afterFailedRecoveries(await afterTornWrite(hasLeftovers))) {
      assert.deepEqual(await namesAfterNextLife(once.copy().reboot()), ['a', 'new'])
      for await (const twice of afterFailedRecoveries(once.copy())) {
        assert.deepEqual(await namesAfterNextLife(twice.crashProcess()), ['a', 'new'])
      }
      assert.deepEqual(await namesAfterNextLife(once.crashProcess()), ['a', 'new'])
    }
  })
}

test('a log with a lost append before later ones names the file and the way out', async () => {
  const disk = new FakeDisk()
  const log = await openLog(disk)
  await append(log, 'a')
  const offset = log.sizeBytes
  await append(log, 'b')
  await append(log, 'c')
  await log.close()
  const damaged = disk
    .bytesOf(FIRST)
    .fill(0, offset, offset + 128)
    .slice()
  await assert.rejects(openLog(disk), {
    code: 'CORRUPTION',
    message: new RegExp(`^${FIRST}: bad record at ${offset}.* replace this node.* restore`),
    details: { file: FIRST, offset },
  })
  assert.deepEqual(disk.bytesOf(FIRST), damaged)
})

test('a segment that cannot be read is named', async t => {
  const disk = await afterFailedSync(false)
  const open = disk.open.bind(disk)
  t.mock.method(disk, 'open', async (name: string) => {
    return { ...(await open(name)), read: () => Promise.reject(ioError()) }
  })
  await assert.rejects(openLog(disk), { code: 'EIO', message: `EIO: i/o error '${FIRST}'` })
  assert.equal(disk.openFiles, 0)
})
