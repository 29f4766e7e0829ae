/**
 * Passes answers to a socket a slice at a time. With TLS, Node encrypts a whole write at once, into
 * a buffer that the connection keeps for its life. An answer of 50 MB would stop the thread, and
 * hold memory that no budget counts. And where a socket does not tell a write's progress, only
 * slices distinguish a slow reader from a stalled one.
 */
import type { Socket } from 'node:net'
import { Writable } from 'node:stream'
import { joinBytes, tellsWriteProgress } from 'waymark/internal'

const SLICE_BYTES = 128 * 1024
/** A copy of a smaller chunk costs less than a write of its own. */
const ALONE_BYTES_MIN = 64 * 1024
/** Smaller answers are copied, so that their leased memory is free when the write returns. */
const COPIED_BYTES_MAX = 16 * 1024

type Done = (error?: Error | null) => void

/** @returns the socket itself, if it needs no slices */
export function writerOf(socket: Socket): Writable {
  return 'encrypted' in socket || !tellsWriteProgress() ? slicedWriter(socket) : socket
}

export function slicedWriter(socket: Socket): Writable {
  const writer = new Writable({
    // A write that is too large to be copied is followed by 'drain', which frees its memory.
    highWaterMark: COPIED_BYTES_MAX,
    writev(writes, done) {
      const chunks: Buffer[] = writes.map(({ chunk }) => chunk)
      const sizeBytes = chunks.reduce((sum, { length }) => sum + length, 0)
      if (sizeBytes >= COPIED_BYTES_MAX || socket.writableNeedDrain) {
        writeSlices(socket, chunks.reverse(), done)
        return
      }
      socket.write(joined(chunks, sizeBytes))
      done()
    },
    final: done => socket.end(done),
  })
  // The socket has failed, and its 'close' ends the connection.
  return writer.on('error', () => socket.destroy())
}

/** @param left the chunks to write, the first one last */
function writeSlices(socket: Socket, left: Buffer[], done: Done): void {
  socket.write(takeSlice(left), error => {
    if (error || left.length === 0) done(error)
    else writeSlices(socket, left, done)
  })
}

/** Joins small chunks. A large one goes alone, because Node copies a write of several chunks. */
function takeSlice(left: Buffer[]): Buffer {
  const first = left.pop() as Buffer
  if (first.length > SLICE_BYTES) left.push(first.subarray(SLICE_BYTES))
  if (!isSmall(first)) return first.subarray(0, SLICE_BYTES)
  const parts = [first]
  let sizeBytes = first.length
  while (sizeBytes < ALONE_BYTES_MIN && isSmall(left.at(-1))) {
    const part = left.pop() as Buffer
    parts.push(part)
    sizeBytes += part.length
  }
  return joined(parts, sizeBytes)
}

/** As Buffer.concat(), which is slow for shared memory. */
function joined(chunks: readonly Buffer[], sizeBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(sizeBytes)
  joinBytes(chunks, bytes)
  return bytes
}

function isSmall(chunk: Buffer | undefined): boolean {
  return chunk !== undefined && chunk.length < ALONE_BYTES_MIN
}
