/**
 * The sockets between members. With a secret or certificates they use TLS, and both sides must
 * prove that they belong to the cluster before any frame goes through. With both, the TLS of the
 * secret runs inside that of the certificates. With neither, sockets are plain TCP.
 */
import { scrypt } from 'node:crypto'
import { connect as connectPlain, createServer, type Server, type Socket } from 'node:net'
import {
  type ConnectionOptions,
  connect as connectTls,
  createSecureContext,
  createServer as createTlsServer,
  type TlsOptions as TlsServerOptions,
} from 'node:tls'
import { promisify } from 'node:util'
import { invalidRequest } from '../../codec/errors.ts'
import type { DialOptions } from '../../shared/system/connect-timer.ts'
import { watchAttempts } from '../../shared/system/silent-addresses.ts'
import { expectTlsFeature } from '../../shared/system/tls.ts'
import { Certificates } from '../certificates/certificates.ts'
import type { Refused } from './handshake.ts'
import type { PeerAddress, TlsOptions } from './options.ts'

/**
 * For a secret: the only suite of OpenSSL with a pre-shared key, forward secrecy and authenticated
 * encryption. Suites with certificates are not allowed, so that no certificate can replace the
 * secret.
 */
const SECRET_SUITE = {
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
} as const
const SECRET_KEY_BYTES = 32

export interface Security {
  /** Part of the key: the same secret gives another key in another cluster. */
  readonly clusterId: string
  readonly secret?: string | undefined
  readonly tls?: TlsOptions | undefined
}

export interface SocketServerEvents {
  /** A node has connected. Nothing was read from the socket yet. */
  onArrival(raw: Socket): void
  /** Frames can go through `socket`: `raw` itself, or the TLS socket around it. */
  onReady(raw: Socket, socket: Socket): void
  onRefused(raw: Socket, refused: Refused): void
}

/** One layer of TLS, as each side needs it. */
interface Layer {
  readonly client: ConnectionOptions
  readonly server: TlsServerOptions
}

// The authority's signature or the secret is enough. Host names are not checked, because nodes
// move between hosts.
const CLIENT = { rejectUnauthorized: true, checkServerIdentity: () => undefined }

function layerOf(client: ConnectionOptions, server: TlsServerOptions): Layer {
  return { client: { ...CLIENT, ...client, secureContext: createSecureContext(client) }, server }
}

function certificateLayer(tls: TlsOptions): Layer {
  const { options } = new Certificates(tls, 'cluster.tls')
  return layerOf(options, { ...options, requestCert: true })
}

async function secretLayer(secret: string, clusterId: string): Promise<Layer> {
  expectTlsFeature('sharedKeys')
  // Slow on purpose (50 ms): an attacker whom a member connects to can test guesses of the secret.
  const salt = `waymark member key 1 ${clusterId}`
  try {
    const psk = (await promisify(scrypt)(secret, salt, SECRET_KEY_BYTES)) as Buffer
    const known = { psk, identity: clusterId }
    return layerOf(
      { ...SECRET_SUITE, pskCallback: () => known },
      // No requestCert here: Node 24 would refuse all clients, which have no certificates.
      { ...SECRET_SUITE, pskCallback: (_, identity) => (identity === clusterId ? psk : null) },
    )
  } catch (error) {
    throw invalidRequest(
      'a secret needs scrypt and ChaCha20, which OpenSSL lacks in FIPS mode: use cluster.tls ' +
        `alone there (${(error as Error).message})`,
    )
  }
}

export class Sockets {
  /** The outer one first. */
  readonly #layers: readonly Layer[]
  /** Sockets that this node has opened, until they are closed. */
  readonly #dialled = new Set<Socket>()

  private constructor(layers: readonly Layer[]) {
    this.#layers = layers
  }

  /** Rejects with INVALID_REQUEST if the certificates cannot be read. */
  static async open({ clusterId, secret, tls }: Security): Promise<Sockets> {
    const layers = tls === undefined ? [] : [certificateLayer(tls)]
    if (secret !== undefined) layers.push(await secretLayer(secret, clusterId))
    return new Sockets(layers)
  }

  get isSecure(): boolean {
    return this.#layers.length > 0
  }

  /**
   * @param onReady called when frames can go through the socket, or through the inner one
   * @param onInner gets the second layer of TLS, if there is one. It closes with the socket
   */
  dial(
    { host, port }: PeerAddress,
    options: DialOptions,
    onReady: () => void,
    onInner: (inner: Socket) => void,
  ): Socket {
    const target = { ...options, host, port }
    const [outer, inner] = [this.#layers.at(0), this.#layers.at(1)]
    const socket = outer ? connectTls({ ...outer.client, ...target }) : connectPlain(target)
    watchAttempts(socket.setNoDelay(true), host)
    socket.once(outer ? 'secureConnect' : 'connect', () => {
      if (inner === undefined) return onReady()
      // Not earlier: Node replaces the socket's handle for each address, and TLS keeps the old one.
      onInner(this.#track(connectTls({ ...inner.client, socket }).once('secureConnect', onReady)))
    })
    return this.#track(socket)
  }

  #track(socket: Socket): Socket {
    this.#dialled.add(socket)
    return socket.once('close', () => this.#dialled.delete(socket))
  }

  /** Resolves when all sockets that this node has opened are closed. */
  async allClosed(): Promise<void> {
    const closed = [...this.#dialled].map(
      socket => new Promise<void>(resolve => socket.once('close', () => resolve())),
    )
    await Promise.all(closed)
  }

  createServer(events: SocketServerEvents): Server {
    if (this.isSecure) return secureServer(this.#layers, events)
    return createServer({ noDelay: true }, raw => {
      events.onArrival(raw)
      events.onReady(raw, raw)
    })
  }
}

/**
 * Why a TLS handshake has failed. The error codes differ between versions of OpenSSL.
 * @param other names the other side, for the message
 */
export function tlsRefusal(
  error: NodeJS.ErrnoException & { reason?: string },
  other: string,
): Refused {
  const { code = '', message, reason = message } = error
  if (code.includes('BAD_RECORD_MAC')) {
    return { refusal: 'secret', why: `${other} has another cluster.secret than this node` }
  }
  if (code.includes('PSK_IDENTITY')) {
    return { refusal: 'cluster', why: `${other} has another clusterId than this node` }
  }
  const must = 'all nodes need the same cluster.secret, or certificates of one CA'
  return { refusal: 'tls', why: `${other} does not come through TLS (${reason}): ${must}` }
}

function secureServer(layers: readonly Layer[], events: SocketServerEvents): Server {
  const servers = layers.map(({ server }) => createTlsServer({ ...server, noDelay: true }))
  // A TLS socket does not tell which raw socket is below it. Both have the same remote address.
  const raws = new Map<string, Socket>()
  servers[0].on('connection', raw => {
    const end = remoteEnd(raw)
    raws.set(end, raw)
    raw.once('close', () => raws.delete(end))
    events.onArrival(raw)
  })
  for (const [i, server] of servers.entries()) {
    server.on('secureConnection', socket => {
      const raw = raws.get(remoteEnd(socket))
      if (raw === undefined) socket.destroy()
      else if (i + 1 < servers.length) servers[i + 1].emit('connection', socket)
      else events.onReady(raw, socket)
    })
    server.on('tlsClientError', (error, socket) => {
      const raw = raws.get(remoteEnd(socket))
      if (raw !== undefined) events.onRefused(raw, tlsRefusal(error, 'the other side'))
    })
  }
  return servers[0]
}

function remoteEnd({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
