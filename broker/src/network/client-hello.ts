/**
 * Reads a TLS client's first bytes until its handshake begins. The reading goes on in the queue,
 * because a socket notices that its client has gone only when all its bytes are read.
 */
import { once } from 'node:events'
import { LoginError, type Stranger } from './stranger.ts'

/** A client sends nothing but its hello before the broker responds. */
const HELLO_BYTES_MAX = 32 * 1024
/** A TLS record begins with its type (u8), a version (u16) and its length (u16). */
const HEADER_BYTES = 5
const HANDSHAKE_TYPE = 22

export class ClientHello {
  readonly #stranger: Stranger
  #bytes: Buffer = Buffer.alloc(0)

  constructor(stranger: Stranger) {
    this.#stranger = stranger
    stranger.socket.on('readable', this.#read)
  }

  /**
   * Resolves when TLS has something to work on: a whole record, or bytes that it will reject.
   * @throws AbortError when the connection ends
   */
  async arrived(): Promise<void> {
    const { socket, signal } = this.#stranger
    while (isPartial(this.#bytes)) await once(socket, 'readable', { signal })
  }

  /** Stops reading, and leaves the bytes in the socket for TLS. */
  putBack(): void {
    this.#stranger.socket.off('readable', this.#read).unshift(this.#bytes)
  }

  readonly #read = (): void => {
    const { socket } = this.#stranger
    for (let part: Buffer | null = socket.read(); part !== null; part = socket.read()) {
      this.#bytes = Buffer.concat([this.#bytes, part])
    }
    if (this.#bytes.length <= HELLO_BYTES_MAX) return
    this.#stranger.refuse(new LoginError('tls', `a TLS hello has over ${HELLO_BYTES_MAX} bytes`))
  }
}

function isPartial(bytes: Buffer): boolean {
  if (bytes.length < HEADER_BYTES) return true
  return bytes[0] === HANDSHAKE_TYPE && bytes.length < HEADER_BYTES + bytes.readUInt16BE(3)
}
