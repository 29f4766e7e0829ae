/**
 * A block device that can fail requests, and that records its writes and cache flushes. It is a
 * FUSE file system whose root is one regular file, for a loop device to sit on. The layouts are
 * those of the kernel's include/uapi/linux/fuse.h.
 *
 * The test's own event loop serves it, so the test must make no synchronous call on such a disk.
 */
import { closeSync, fstatSync, openSync, read, readSync, writeSync, writevSync } from 'node:fs'
import { constants } from 'node:os'
import { promisify } from 'node:util'
import type { Namespace } from './namespace.ts'
import { nowMs, Recording } from './recording.ts'

const OPCODE = { getattr: 3, open: 14, read: 15, write: 16, statfs: 17, fsync: 20, init: 26 }
/** FORGET, INTERRUPT and BATCH_FORGET. */
const WITHOUT_RESPONSE = [2, 36, 42]
/** RELEASE, FLUSH and DESTROY. */
const WITHOUT_EFFECT = [18, 25, 38]
const REQUEST_HEADER_BYTES = 40
const WRITE_HEADER_BYTES = 40
const WRITE_BYTES_MAX = 128 * 1024
const BIG_WRITES = 1 << 5
const DIRECT_IO = 1
const NOTHING = Buffer.alloc(0)

/** Whether a request with these bytes fails with EIO. */
export type Fault = (kind: 'read' | 'write', bytes: Buffer) => boolean

/** A structure of zeros, with these 32-bit fields by their offsets. */
function structOf(sizeBytes: number, fields: Record<number, number>): Buffer {
  const bytes = Buffer.alloc(sizeBytes)
  for (const [offset, value] of Object.entries(fields)) bytes.writeUInt32LE(value, Number(offset))
  return bytes
}

export class Device {
  fault: Fault | undefined
  failures = 0
  readonly recording: Recording = new Recording()
  readonly #image: number
  readonly #fuse = openSync('/dev/fuse', 'r+')
  #serving: Promise<void> | undefined

  private constructor(image: string) {
    this.#image = openSync(image, 'r+')
  }

  /** @param path an empty file, over which the device is mounted */
  static async mount(namespace: Namespace, image: string, path: string): Promise<Device> {
    const device = new Device(image)
    const options = 'fd=3,rootmode=100000,user_id=0,group_id=0,allow_other'
    await namespace.run(['mount', '-i', '-t', 'fuse', '-o', options, 'device', path], device.#fuse)
    device.#serving = device.#serve()
    return device
  }

  /** Resolves when the device has been unmounted, and its loop device is gone. */
  async ended(): Promise<void> {
    await this.#serving
  }

  async #serve(): Promise<void> {
    const buffer = Buffer.alloc(2 * WRITE_BYTES_MAX)
    try {
      for (;;) {
        const { bytesRead } = await promisify(read)(this.#fuse, buffer, 0, buffer.length, null)
        this.#respond(buffer.subarray(0, bytesRead))
      }
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'ENODEV' && code !== 'ENOENT' && code !== 'ECONNABORTED') throw error
    } finally {
      closeSync(this.#fuse)
      closeSync(this.#image)
    }
  }

  #respond(request: Buffer): void {
    const opcode = request.readUInt32LE(4)
    if (WITHOUT_RESPONSE.includes(opcode)) return
    const result = this.#execute(opcode, request.subarray(REQUEST_HEADER_BYTES))
    const body = typeof result === 'number' ? NOTHING : result
    const header = structOf(16, { 0: 16 + body.length })
    header.writeInt32LE(typeof result === 'number' ? -result : 0, 4)
    request.copy(header, 8, 8, 16)
    writevSync(this.#fuse, [header, body])
  }

  /** @returns the body of the response, or an error number */
  #execute(opcode: number, body: Buffer): Buffer | number {
    switch (opcode) {
      case OPCODE.init:
        return structOf(64, { 0: 7, 4: 31, 12: BIG_WRITES, 20: WRITE_BYTES_MAX })
      case OPCODE.getattr:
        // Valid for an hour: inode 1, a regular file with one link.
        return structOf(104, {
          0: 3600,
          16: 1,
          24: fstatSync(this.#image).size,
          76: 0o100600,
          80: 1,
        })
      case OPCODE.statfs:
        return structOf(80, { 40: 4096, 44: 255 })
      case OPCODE.open:
        return structOf(16, { 8: DIRECT_IO })
      case OPCODE.read:
      case OPCODE.write:
        return this.#transfer(opcode === OPCODE.read ? 'read' : 'write', body)
      case OPCODE.fsync:
        this.recording.flush(nowMs())
        return NOTHING
      default:
        return WITHOUT_EFFECT.includes(opcode) ? NOTHING : constants.errno.ENOSYS
    }
  }

  #transfer(kind: 'read' | 'write', body: Buffer): Buffer | number {
    const [offset, size] = [Number(body.readBigUInt64LE(8)), body.readUInt32LE(16)]
    const bytes = Buffer.alloc(size)
    if (kind === 'read') readSync(this.#image, bytes, 0, size, offset)
    else body.copy(bytes, 0, WRITE_HEADER_BYTES)
    if (this.fault?.(kind, bytes)) {
      this.failures++
      return constants.errno.EIO
    }
    if (kind === 'read') return bytes
    writeSync(this.#image, bytes, 0, size, offset)
    this.recording.write(offset, bytes)
    return structOf(8, { 0: size })
  }
}
