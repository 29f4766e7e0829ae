/**
 * Lets an accepted socket read into memory that the broker names. Node would allocate a buffer for
 * every 64 KiB, which is most of the cost of a large request. Its option `onread` avoids that, but
 * a server cannot pass it on. So the connection's handle moves to a new socket that has the option.
 */
import { Socket, type SocketConstructorOpts } from 'node:net'

export interface Receiver {
  /** The memory for the next read. */
  room(): Buffer
  /** A read has filled the beginning of `room`. */
  onRead(sizeBytes: number, room: Buffer): void
}

/** Node's own code passes sockets on by these fields, but does not document them. */
interface WithHandle {
  _handle?: { useUserBuffer?: unknown } | null
}

/** @param accepted has nothing left to write, and must not be used afterwards */
export function readingInto(accepted: Socket, receiver: Receiver): Socket {
  const { _handle: handle } = accepted as WithHandle
  // Node decrypts into memory of its own. Bytes that came behind a login must be read first.
  const mustCopy = 'encrypted' in accepted || accepted.readableLength > 0
  // Another runtime than Node has no such handle.
  if (mustCopy || typeof handle?.useUserBuffer !== 'function') {
    return accepted.on('data', chunk => receiver.onRead(chunk.length, chunk)).resume()
  }
  ;(accepted as WithHandle)._handle = null
  accepted.destroy()
  const onread = { buffer: receiver.room, callback: receiver.onRead }
  return new Socket({ handle, onread } as SocketConstructorOpts).resume()
}
