/** The TLS of one listener. Its server never listens: it gets the sockets that were accepted. */
import type { Socket } from 'node:net'
import { createServer, type Server, type TLSSocket } from 'node:tls'
import { invalid } from '../checks.ts'
import { LoginError, type Stranger } from '../network/stranger.ts'
import { asksForCertificates, readCertificates } from './certificates.ts'
import type { CheckedTls } from './listener-options.ts'

interface Handshake {
  readonly stranger: Stranger
  resolve(socket: TLSSocket): void
}

export class TlsFront {
  readonly #server: Server
  /** The name of the option, for errors. */
  readonly #name: string
  /** By the accepted socket. */
  readonly #handshakes = new WeakMap<Socket, Handshake>()
  #options: CheckedTls

  /** @throws MetastoreError INVALID_REQUEST */
  constructor(options: CheckedTls, name: string) {
    this.#options = options
    this.#name = name
    const requestCert = asksForCertificates(options)
    const certificates = readCertificates(options, name)
    this.#server = createServer({ ...certificates, requestCert, rejectUnauthorized: true })
    this.#server.on('secureConnection', socket => {
      const handshake = this.#handshakeOf(socket)
      if (handshake === undefined) socket.destroy()
      else handshake.resolve(socket)
    })
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      const cause: unknown = socket.authorizationError ?? error.code
      const { stranger } = this.#handshakeOf(socket) ?? {}
      // Probes of load balancers connect and go.
      if (cause !== 'ECONNRESET') stranger?.fail(new LoginError('tls', `TLS has failed: ${cause}`))
      socket.destroy()
    })
  }

  /** Node does not document `_parent`, and has no other way from a closed TLS socket to its own. */
  #handshakeOf(socket: TLSSocket): Handshake | undefined {
    return this.#handshakes.get((socket as TLSSocket & { _parent: Socket })._parent)
  }

  /**
   * Makes the handshake.
   * @returns the subject of the client's certificate; undefined: the listener asks for none
   * @throws LoginError; AbortError when the connection ends
   */
  async secure(stranger: Stranger): Promise<string | undefined> {
    const { socket: accepted, signal } = stranger
    const socket = await new Promise<TLSSocket>((resolve, reject) => {
      this.#handshakes.set(accepted, { stranger, resolve })
      signal.addEventListener('abort', () => reject(signal.reason))
      this.#server.emit('connection', accepted)
    })
    stranger.secure(socket)
    socket.disableRenegotiation()
    if (!asksForCertificates(this.#options)) return undefined
    const certificate = socket.authorized ? socket.getPeerX509Certificate() : undefined
    if (certificate === undefined) throw new LoginError('tls', 'the client has no certificate')
    // Kafka's order is that of RFC 2253, the last part first. Node has a line for each part.
    return (certificate.subject ?? '').split('\n').reverse().join(',').replaceAll(' + ', '+')
  }

  /**
   * Reads the certificates again, and changes nothing yet.
   * @returns the step that makes further handshakes use them
   * @throws MetastoreError INVALID_REQUEST
   */
  prepareReload(options: CheckedTls = this.#options): () => void {
    if (asksForCertificates(options) !== asksForCertificates(this.#options)) {
      throw invalid(`${this.#name}.ca can be added or removed only by a restart`)
    }
    const certificates = readCertificates(options, this.#name)
    return () => {
      this.#server.setSecureContext(certificates)
      this.#options = options
    }
  }
}
