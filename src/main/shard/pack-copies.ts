/**
 * Copies of the packs that the block loader has read for fetches. They share buffers, because an
 * allocation takes longer than the read. A copy lives only until its fetch has walked it.
 */
import { copyBytes } from '../../shared/memory/bulk-bytes.ts'
import type { PackBytes } from '../../shared/view/pack-runs.ts'

const BUFFER_BYTES = 65_536

let bytes = new Uint8Array(0)
let view = new DataView(bytes.buffer)
let used = 0

export function copyOfPack(pack: Uint8Array): PackBytes {
  if (used + pack.length > bytes.length) {
    bytes = Buffer.allocUnsafeSlow(BUFFER_BYTES)
    view = new DataView(bytes.buffer)
    used = 0
  }
  const start = used
  copyBytes(pack, bytes, start)
  used += pack.length
  return { view, start, end: used }
}
