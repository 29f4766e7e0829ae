/**
 * Goal: a clone of a volume does not open beside its original, and a moved volume does open.
 * Method: block-level copies of mounted file systems, which keep inode numbers and times of birth.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { testOnDisks } from './rig/machine.ts'

testOnDisks('a clone is refused, and the original goes on', async machine => {
  const [disk, clone] = [await machine.disk(), machine.blankDisk()]
  const [options] = await machine.optionsFor([disk])
  const original = await machine.process().open(options)
  await original.write(20)
  await disk.cloneTo(clone)
  await clone.mount()

  const opening = machine.process().open({ ...options, dataDir: join(clone.path, 'node-1') })
  await assert.rejects(opening, { code: 'CONFLICT', message: /is a copy of a dataDir/ })
  await original.write(20)
  await original.store(1, 'close')
  await (await original.open(options)).expectAllWrites()
})

testOnDisks('a volume opens at another path after a crash', async machine => {
  const disk = await machine.disk()
  const [options] = await machine.optionsFor([disk])
  const crashed = await machine.process().open(options)
  await crashed.write(20)
  await crashed.kill()
  await disk.unmount()
  const at = join(machine.folder, 'elsewhere')
  await disk.mount({ at })

  const moved = await machine.process().open({ ...options, dataDir: join(at, 'node-1') })
  await moved.expectAllWrites()
})
