/**
 * Reads a client's first bytes until its login begins. The reading goes on in the queues, because
 * a socket notices that its client has gone only when all its bytes are read.
 */
import { once } from 'node:events'
import { LoginError, type Stranger } from './stranger.ts'

/** A client sends only its TLS hello, or a small request, before the broker responds. */
const FIRST_BYTES_MAX = 32 * 1024
/** A TLS record begins with its type (u8), a version (u16) and its length (u16). */
const HEADER_BYTES = 5
const HANDSHAKE_TYPE = 22

export class FirstBytes {
  readonly #stranger: Stranger
  readonly #hasTls: boolean
  #bytes: Buffer = Buffer.alloc(0)

  constructor(stranger: Stranger, hasTls: boolean) {
    this.#stranger = stranger
    this.#hasTls = hasTls
    stranger.socket.on('readable', this.#read)
  }

  /**
   * Resolves when TLS has something to work on: a whole record, or bytes that it will reject.
   * @throws AbortError when the connection ends
   */
  async helloArrived(): Promise<void> {
    const { socket, signal } = this.#stranger
    while (isPartial(this.#bytes)) await once(socket, 'readable', { signal })
  }

  /** Stops reading, and leaves the bytes in the socket for the login. */
  putBack(): void {
    this.#stranger.socket.off('readable', this.#read).unshift(this.#bytes)
  }

  readonly #read = (): void => {
    const { socket } = this.#stranger
    for (let part: Buffer | null = socket.read(); part !== null; part = socket.read()) {
      this.#bytes = Buffer.concat([this.#bytes, part])
    }
    if (this.#bytes.length > FIRST_BYTES_MAX) this.#stranger.refuse(tooMany(this.#hasTls))
  }
}

function tooMany(hasTls: boolean): LoginError {
  if (hasTls) return new LoginError('tls', `a TLS hello has over ${FIRST_BYTES_MAX} bytes`)
  const message = `the client has sent over ${FIRST_BYTES_MAX} bytes while it waits to authenticate`
  return new LoginError('crowded', message)
}

function isPartial(bytes: Buffer): boolean {
  if (bytes.length < HEADER_BYTES) return true
  return bytes[0] === HANDSHAKE_TYPE && bytes.length < HEADER_BYTES + bytes.readUInt16BE(3)
}
