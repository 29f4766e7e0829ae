/** The fake disk treats failed syncs and space as Linux does. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LogFile, settled } from '../../src/main/log/log-files.ts'
import { FakeDisk } from './fake-disk.ts'

const write = (file: LogFile, text: string, position: number): Promise<void> =>
  settled(done => file.write(Buffer.from(text), text.length, position, done))
const sync = (file: LogFile): Promise<void> => settled(done => file.sync(done))
const textOf = (disk: FakeDisk): string => Buffer.from(disk.bytesOf('a')).toString()

/** Three pages, of which the first two have just failed their sync. The process has restarted. */
async function afterFailedSync(syncsWrites = false): Promise<FakeDisk> {
  const disk = new FakeDisk(4)
  disk.syncsWrites = syncsWrites
  disk.place('a', Buffer.from('............'))
  const file = await disk.open('a')
  disk.fault = operation => (operation === 'sync' ? new Error('EIO') : null)
  const writing = write(file, 'abcdefgh', 0)
  await assert.rejects(syncsWrites ? writing : writing.then(() => sync(file)), /EIO/)
  return disk.crashProcess()
}

for (const syncsWrites of [false, true]) {
  test(`pages of a failed sync are readable and never written (O_DSYNC: ${syncsWrites})`, async () => {
    const disk = await afterFailedSync(syncsWrites)
    const file = await disk.open('a')
    await write(file, 'ijkl', 8)
    await sync(file)
    assert.equal(textOf(disk), 'abcdefghijkl')
    assert.equal(textOf(disk.copy().reboot()), '........ijkl')
    disk.evict()
    assert.equal(textOf(disk), '........ijkl')
  })
}

test('a write to one byte of an unwritten page makes the whole page dirty', async () => {
  const disk = await afterFailedSync()
  const file = await disk.open('a')
  await write(file, 'X', 7)
  await sync(file)
  assert.equal(textOf(disk.crashPower(() => false)), '....efgX....')
})

test('a disk keeps its size through crashes, and an open file keeps its space', async () => {
  const first = new FakeDisk(4)
  first.sizeBytes = 8
  const disk = first.crashProcess().reboot()
  const [a, b] = [await disk.open('a'), await disk.open('b')]
  await assert.rejects(write(a, 'abcdefghi', 0), { code: 'ENOSPC' })
  await write(a, 'ABCDEFGH', 0)
  await disk.remove('a')
  await assert.rejects(write(b, 'a', 0), { code: 'ENOSPC' })
  await a.close()
  await write(b, 'a', 0)
})
