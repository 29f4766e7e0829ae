/**
 * Goal: the life after an error of the disk goes as docs/run/cluster.md says.
 * Method: real file systems on a device that fails chosen requests. Linux keeps the pages of a
 * failed write in its cache, as if they were written, until the next mount.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Random } from '../support/random.ts'
import { testOnDisks } from './rig/machine.ts'

for (const nodeCount of [1, 3]) {
  testOnDisks(
    `a failed write, a restart and a reboot of ${nodeCount} lose nothing`,
    async machine => {
      const disk = await machine.disk({ hasDevice: true })
      const all = await machine.optionsFor(Array.from({ length: nodeCount }, () => disk))
      const first = await machine.process().open(...all)
      await first.write(40)
      const doomed = `<write ${machine.ledger.writes.length}>`
      disk.device.fault = (kind, bytes) => kind === 'write' && bytes.includes(doomed)
      await assert.rejects(first.tryWrite(12_000))
      await first.kill()
      assert.ok(disk.device.failures > 0)
      disk.device.fault = undefined

      const second = await machine.process().open(...all)
      await second.write(100)
      await second.kill()
      await disk.reboot()
      await (await machine.process().open(...all)).expectAllWrites(nodeCount)
    },
  )
}

testOnDisks('a first start continues after three power losses, in one cluster', async machine => {
  const disk = await machine.disk({ hasDevice: true })
  const objectStore = `file:${join(disk.path, 'bucket')}`
  const all = await machine.optionsFor([disk], { objectStore })
  for (const seed of [1, 2, 3]) {
    await (await machine.process().open(...all)).kill()
    const { flushes } = disk.device.recording
    const ofLog = flushes.find(({ writes }) => writes.some(({ bytes }) => bytes.includes('WMLG')))
    await disk.losePower(
      ofLog ?? assert.fail('no log was begun'),
      'nothing',
      new Random(seed),
      true,
    )
  }
  const nodes = await machine.process().open(...all)
  await nodes.write(4)
  assert.equal(await nodes.call('clusters', objectStore), 1)
})

testOnDisks('a bad sector in the cache fails no read and no compaction', async machine => {
  const disk = await machine.disk({ hasDevice: true })
  const all = await machine.optionsFor([disk])
  const first = await machine.process().open(...all)
  for (const _ of [1, 2]) {
    await first.write(100, 5000)
    await first.store(1, 'flush')
  }
  await first.store(1, 'close')
  const cache = machine.namespace.reach(join(all[0].dataDir, 'cache'))
  const entries = await readdir(cache, { recursive: true, withFileTypes: true })
  const files = entries.filter(entry => entry.isFile())
  const tables = await Promise.all(files.map(file => readFile(join(file.parentPath, file.name))))
  const ends = tables.filter(({ length }) => length > 5000).map(table => table.subarray(-24))
  await disk.reboot()
  disk.device.fault = (kind, bytes) => kind === 'read' && ends.some(end => bytes.includes(end))

  await first.open(...all)
  await first.expectAllWrites()
  await first.store(1, 'compact')
  assert.ok(disk.device.failures > 0, 'no bad sector was read')
})

testOnDisks('a read-only disk is unavailable until it is repaired', async machine => {
  const disk = await machine.disk()
  const all = await machine.optionsFor([disk])
  const first = await machine.process().open(...all)
  await first.write(20)
  await first.kill()
  await disk.makeReadOnly()

  const nodes = machine.process()
  await assert.rejects(nodes.open(...all), { code: 'UNAVAILABLE', message: /read-only/ })
  await disk.reboot()
  await (await nodes.open(...all)).expectAllWrites()
})
