/** Copies and frees large buffers, in ways that cost less than the usual ones. */
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { copyBulk } from '../../codec/bytes.ts'

/** For fewer bytes, the call into Node costs more than it saves. */
const NATIVE_BYTES_MIN = 512

let closedPort: MessagePort | undefined

/**
 * As `target.set(source, at)`, for ranges that do not overlap. Also fast in shared memory.
 * @throws RangeError when the source does not fit
 */
export function copyBytes(source: Uint8Array, target: Uint8Array, at = 0): void {
  if (source.length < NATIVE_BYTES_MIN) target.set(source, at)
  else copyBulk(source, target, at)
}

/** Copies the pieces to `target`, one after the other. */
export function joinBytes(pieces: readonly Uint8Array[], target: Uint8Array): void {
  let at = 0
  for (const piece of pieces) {
    copyBytes(piece, target, at)
    at += piece.length
  }
}

/**
 * Frees a buffer now; all views on it become empty. Left to V8, every 64 MiB of such garbage cost a
 * full collection. Node 20 has no ArrayBuffer.transfer(), but a closed port drops what it takes.
 */
export function freeBuffer(buffer: ArrayBuffer): void {
  if (closedPort === undefined) {
    closedPort = new MessageChannel().port1
    closedPort.close()
  }
  closedPort.postMessage(null, [buffer])
}
