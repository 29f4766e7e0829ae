/**
 * Goal: a node never needs space in order to free space.
 * Method: real file systems with less space than the defaults want. Nobody ever adds any.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { MIB } from './rig/disk.ts'
import { testOnDisks } from './rig/machine.ts'
import { retried } from './rig/nodes.ts'

const WRITE_BYTES = 50_000
/** btrfs needs space to overwrite a file, so a full disk may end the store there. */
const IN_PLACE = ['ext4', 'xfs'] as const

testOnDisks(
  'a node writes twice as much as its disk holds',
  async machine => {
    const disk = await machine.disk()
    await disk.leaveFree(32 * MIB)
    const nodes = await machine.process().open(...(await machine.optionsFor([disk], { shards: 8 })))
    await nodes.write((64 * MIB) / WRITE_BYTES, WRITE_BYTES)
    await nodes.expectAllWrites()
  },
  IN_PLACE,
)

for (const voters of [3, 5]) {
  testOnDisks(
    `a cluster of ${voters} goes on when all followers run out of space`,
    async machine => {
      const disks = [await machine.disk({ mib: 256 })]
      while (disks.length < voters) disks.push(await machine.disk())
      for (const disk of disks.slice(1)) await disk.leaveFree(26 * MIB)
      const all = await machine.optionsFor(disks, { shards: 1, memtableBytesMax: 128 * MIB })
      for (const { cluster } of all) Object.assign(cluster ?? {}, { replicationFactor: voters })
      const nodes = await machine.process().open(...all)
      await retried(() => nodes.store(1, 'transferLeadership', 0, 1))
      await nodes.write((40 * MIB) / WRITE_BYTES, WRITE_BYTES)
      await nodes.store(1, 'close')
      await nodes.write(4, 200, voters)
      await nodes.expectAllWrites(voters)
    },
    voters === 3 ? IN_PLACE : ['ext4'],
  )
}

for (const lack of ['bytes', 'inodes'] as const) {
  for (const hasCache of [true, false]) {
    testOnDisks(
      `a node starts without free ${lack}, ${hasCache ? 'with' : 'without'} a cache, and serves reads`,
      async machine => {
        const disk = await machine.disk(lack === 'inodes' ? { inodes: 128 } : {})
        const all = await machine.optionsFor([disk])
        const nodes = await machine.process().open(...all)
        await nodes.write(hasCache ? 200 : 8, WRITE_BYTES)
        if (hasCache) await nodes.store(1, 'flush')
        await nodes.store(1, 'close')
        await disk.reboot()
        await (lack === 'bytes' ? disk.leaveFree(0) : disk.useUpInodes())
        if (lack === 'bytes') assert.ok((await disk.freeBytes()) < MIB)

        await (await nodes.open(...all)).expectAllWrites()
      },
      lack === 'bytes' ? IN_PLACE : ['ext4'],
    )
  }
}

testOnDisks(
  "a closed store with durability 'os' opens with less free space than its last run wrote",
  async machine => {
    const disk = await machine.disk({ mib: 400 })
    const options = { durability: 'os', shards: 1, memtableBytesMax: 256 * MIB } as const
    const all = await machine.optionsFor([disk], options)
    const nodes = await machine.process().open(...all)
    // The earlier segments take 63 MiB. The newest stays below half, so it has no successor's file.
    await nodes.write((90 * MIB) / (10 * WRITE_BYTES), 10 * WRITE_BYTES)
    await nodes.store(1, 'close')
    await disk.leaveFree(9 * MIB)
    await (await nodes.open(...all)).expectAllWrites()
  },
  ['btrfs'],
)
