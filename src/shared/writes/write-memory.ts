/**
 * Memory for large writes, which is used again. V8 makes a full collection of a small heap for
 * every 10 MB of new buffers. A write that is never given back is garbage like any other.
 *
 * Spares are held weakly, and never detached: Raft still counts the length of an applied entry.
 */
import { type ByteWriter, copyBulk } from '../../codec/bytes.ts'
import { copyOfWritten } from '../../codec/slabs.ts'
import { WRITE_KIND, type WriteKind } from './write-kinds.ts'

const LEASED_BYTES_MIN = 128 * 1024
/** The spare buffers of each size. */
const SPARES_MAX = 64

/** By their size, a power of two. */
const spares = new Map<number, WeakRef<ArrayBufferLike>[]>()
const leased = new WeakSet<ArrayBufferLike>()

/** Only writes of records become entries in their own memory (main/shard/commit.ts). */
const LEASED_KINDS: ReadonlySet<number> = new Set([
  WRITE_KIND.records,
  WRITE_KIND.checkedRecords,
  WRITE_KIND.fencedRecords,
])

export function copyOfWrite(out: ByteWriter, kind: WriteKind): Uint8Array {
  if (out.length < LEASED_BYTES_MIN || !LEASED_KINDS.has(kind)) return copyOfWritten(out)
  const buffer = take(2 ** Math.ceil(Math.log2(out.length)))
  const write = new Uint8Array(buffer, 0, out.length)
  copyBulk(out.view(), write, 0)
  leased.add(buffer)
  return write
}

function take(sizeBytes: number): ArrayBufferLike {
  const own = spares.get(sizeBytes)
  for (let spare = own?.pop(); spare !== undefined; spare = own?.pop()) {
    const buffer = spare.deref()
    if (buffer !== undefined) return buffer
  }
  return new ArrayBuffer(sizeBytes)
}

/** Whether an entry lies in the memory of a large write of this thread. */
export function isLeased(payload: Uint8Array): boolean {
  return payload.length >= LEASED_BYTES_MIN / 2 && leased.has(payload.buffer)
}

/** Nobody reads the entry's bytes any more. Call it only if isLeased(). */
export function giveBack({ buffer }: Uint8Array): void {
  leased.delete(buffer)
  const own = spares.get(buffer.byteLength) ?? []
  spares.set(buffer.byteLength, own)
  if (own.length < SPARES_MAX) own.push(new WeakRef(buffer))
}
