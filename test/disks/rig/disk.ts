/** A real file system in an image file. */
import assert from 'node:assert/strict'
import { mkdir, open, rm, statfs, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Random } from '../../support/random.ts'
import { Device } from './device.ts'
import type { FileSystem, Namespace } from './namespace.ts'
import { type Flush, type Survival, survivorsOf, writeTo } from './recording.ts'

export const MIB: number = 2 ** 20

const KINDS = {
  // Without lazy initialization, no background thread writes while a test records.
  ext4: { mibMin: 96, mkfs: '-F -b 4096 -I 256 -m 0 -E lazy_itable_init=0,lazy_journal_init=0' },
  xfs: { mibMin: 320, mkfs: '-f' },
  btrfs: { mibMin: 256, mkfs: '-f' },
}

export interface DiskOptions {
  /** At least. Some file systems need more. */
  mib?: number
  /** Only ext4 has a fixed number. */
  inodes?: number
  /** Whether the disk has a `device`. That makes it slower. */
  hasDevice?: boolean
}

export class Disk {
  /** The mount point, in the namespace. */
  readonly path: string
  readonly #namespace: Namespace
  readonly #type: FileSystem
  readonly #image: string
  #device: Device | undefined
  #mountPoint = ''
  #isMounted = false
  /** The flushes of the recording that the image `.durable` does not have yet. */
  #ahead: Flush[] = []

  constructor(namespace: Namespace, type: FileSystem, path: string) {
    this.path = path
    this.#namespace = namespace
    this.#type = type
    this.#image = `${path}.image`
  }

  async format({ mib = 0, inodes, hasDevice = false }: DiskOptions): Promise<void> {
    const { mibMin, mkfs } = KINDS[this.#type]
    await writeFile(this.#image, '')
    await truncate(this.#image, Math.max(mib, mibMin) * MIB)
    const flags = [...mkfs.split(' '), ...(inodes === undefined ? [] : ['-N', `${inodes}`])]
    await this.#namespace.run([`mkfs.${this.#type}`, '-q', ...flags, this.#image])
    await this.mount({ hasDevice })
  }

  /** The device of the present mount. Its recording begins with the mount. */
  get device(): Device {
    return this.#device ?? assert.fail('the disk has no device')
  }

  async mount({ hasDevice = false, at = this.path } = {}): Promise<void> {
    const node = `${this.path}.device`
    if (hasDevice) {
      await this.#copy(this.#image, `${this.#image}.durable`)
      await writeFile(node, '')
      this.#device = await Device.mount(this.#namespace, this.#image, node)
      this.#ahead = this.#device.recording.flushes
    }
    await mkdir(at, { recursive: true })
    // A clone has the id of its original, which xfs would reject.
    const options = this.#type === 'xfs' ? 'loop,nouuid' : 'loop'
    const source = hasDevice ? node : this.#image
    await this.#namespace.run(['mount', '-t', this.#type, '-o', options, source, at])
    this.#mountPoint = at
    this.#isMounted = true
  }

  async unmount(): Promise<void> {
    if (this.#isMounted) await this.#namespace.run(['umount', this.#mountPoint])
    this.#isMounted = false
    if (this.#device === undefined) return
    // The loop device may let go of it a moment later.
    await this.#namespace.run(['umount', '--lazy', `${this.path}.device`])
    await this.#device.ended()
    this.#device = undefined
  }

  /** An orderly restart of the machine: dirty pages are written, and the page cache is emptied. */
  async reboot(): Promise<void> {
    const hasDevice = this.#device !== undefined
    await this.unmount()
    await this.mount({ hasDevice })
  }

  /**
   * Mounts the disk as a power loss during a recorded flush leaves it. Later calls may name later
   * flushes of the same recording, unless `hasDevice` begins a new one.
   */
  async losePower(during: Flush, survival: Survival, random: Random, hasDevice = false) {
    await this.unmount()
    const durable = `${this.#image}.durable`
    const index = this.#ahead.indexOf(during)
    assert.ok(index >= 0, 'the flush is not in the rest of the recording')
    for (const { writes } of this.#ahead.slice(0, index)) writeTo(durable, writes)
    this.#ahead = this.#ahead.slice(index)
    await this.#copy(durable, this.#image)
    writeTo(this.#image, survivorsOf(during, survival, random))
    await this.mount({ hasDevice })
  }

  /** Gives another disk the blocks of this one, as a cloud's snapshot of a mounted volume does. */
  async cloneTo(clone: Disk): Promise<void> {
    const script = 'fsfreeze -f "$0"; cp --sparse=always "$1" "$2"; fsfreeze -u "$0"'
    await this.#namespace.run(['sh', '-c', script, this.#mountPoint, this.#image, clone.#image])
  }

  async makeReadOnly(): Promise<void> {
    await this.#namespace.run(['mount', '-o', 'remount,ro', this.#mountPoint])
  }

  async freeBytes(): Promise<number> {
    const { bavail, bsize } = await statfs(this.#namespace.reach(this.#mountPoint))
    return bavail * bsize
  }

  /** Another program's file takes all space but this much, and never gives it back. */
  async leaveFree(leftBytes: number): Promise<void> {
    const path = join(this.#mountPoint, 'filler')
    const bulkBytes = (await this.freeBytes()) - leftBytes - 4 * MIB
    if (bulkBytes > 0) await this.#namespace.run(['fallocate', '-l', `${bulkBytes}`, path])
    const file = await open(this.#namespace.reach(path), 'a')
    const isFull = ({ code }: NodeJS.ErrnoException) => assert.equal(code, 'ENOSPC')
    for (const piece of [Buffer.alloc(256 * 1024), Buffer.alloc(4096)]) {
      const fill = async () => {
        while (leftBytes === 0 || (await this.freeBytes()) > leftBytes) await file.write(piece)
      }
      await fill().catch(isFull)
      await file.sync().catch(isFull)
    }
    await file.close()
  }

  async useUpInodes(): Promise<void> {
    const fill = async () => {
      for (let i = 0; ; i++) await writeFile(this.#namespace.reach(join(this.path, `${i}`)), '')
    }
    await assert.rejects(fill(), { code: 'ENOSPC' })
  }

  async #copy(from: string, to: string): Promise<void> {
    // A loop device may still have the old file open.
    await rm(to, { force: true })
    await this.#namespace.run(['cp', '--sparse=always', from, to])
  }
}
