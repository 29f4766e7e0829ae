/**
 * Memory for large writes, which is used again. V8 makes a full collection of a small heap for
 * every 10 MB of new buffers. A write that is never given back is garbage like any other.
 */
import { type ByteWriter, copyBulk } from '../../codec/bytes.ts'
import { copyOfWritten } from '../../codec/slabs.ts'
import { SpareBuffers } from '../memory/spare-buffers.ts'
import { WRITE_KIND, type WriteKind } from './write-kinds.ts'

const LEASED_BYTES_MIN = 128 * 1024

const spares = new SpareBuffers(4)
/** The writes that one shard may have under way. */
spares.bytesMax = 16 * 1024 * 1024
const leased = new WeakSet<ArrayBufferLike>()

/** Only writes of records become entries in their own memory (main/shard/commit.ts). */
const LEASED_KINDS: ReadonlySet<number> = new Set([
  WRITE_KIND.records,
  WRITE_KIND.checkedRecords,
  WRITE_KIND.fencedRecords,
])

export function copyOfWrite(out: ByteWriter, kind: WriteKind): Uint8Array {
  if (out.length < LEASED_BYTES_MIN || !LEASED_KINDS.has(kind)) return copyOfWritten(out)
  const { buffer } = spares.take(out.length)
  const write = new Uint8Array(buffer, 0, out.length)
  copyBulk(out.view(), write, 0)
  leased.add(buffer)
  return write
}

/** Whether an entry lies in the memory of a large write of this thread. */
export function isLeased(payload: Uint8Array): boolean {
  return payload.length >= LEASED_BYTES_MIN / 2 && leased.has(payload.buffer)
}

/** Nobody reads the entry's bytes any more. Call it only if isLeased(). */
export function giveBack({ buffer }: Uint8Array): void {
  leased.delete(buffer)
  spares.give(buffer as ArrayBuffer)
}
