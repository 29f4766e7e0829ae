/**
 * Takes connections of members. Until its handshake is done, a connection is a stranger: it gets
 * little time and little memory. If there are too many strangers, the oldest is closed, and first
 * those that have not finished TLS.
 */
import { once } from 'node:events'
import type { Server, Socket } from 'node:net'
import type { NetContext } from './context.ts'
import { dialMember } from './dial.ts'
import { exchangeHellos, type Greeted, hasSameId } from './handshake.ts'
import type { Refusal } from './incidents.ts'
import { addressText, type PeerAddress } from './options.ts'

interface Stranger {
  readonly address: string
  readonly cancelTimeout: () => void
  /** Whether frames can go through the connection. With TLS, after the TLS handshake. */
  isReady: boolean
}

/** Called when a member has connected. The socket is paused. */
export type MemberArrival = (socket: Socket, greeted: Greeted) => void

export class Listener {
  readonly #context: NetContext
  readonly #onMember: MemberArrival
  readonly #server: Server
  /** By socket, oldest first. With TLS, it is the socket below. */
  readonly #strangers = new Map<Socket, Stranger>()
  /** The attempts of whyNotAt() under way. */
  readonly #ownDials = new Set<Socket>()

  private constructor(context: NetContext, onMember: MemberArrival) {
    this.#context = context
    this.#onMember = onMember
    this.#server = context.sockets.createServer({
      onArrival: raw => this.#arrived(raw),
      onReady: (raw, socket) => this.#ready(raw, socket),
      onRefused: (raw, { refusal, why }) => this.#refuse(raw, refusal, why),
    })
  }

  /** Rejects with the system's error if it cannot listen at the address. */
  static async listen(
    context: NetContext,
    { host, port }: PeerAddress,
    onMember: MemberArrival,
  ): Promise<Listener> {
    const listener = new Listener(context, onMember)
    const server = listener.#server
    server.listen({ host, port })
    await once(server, 'listening')
    server.on('error', ({ message }) => context.incidents.count('notAccepted', { why: message }))
    return listener
  }

  get port(): number {
    const address = this.#server.address()
    return typeof address === 'object' && address !== null ? address.port : 0
  }

  /** See Transport.whyNotAt(). A node refuses its own hello, and that shows who listens. */
  whyNotAt(address: PeerAddress): Promise<string | undefined> {
    const { nodeId } = this.#context.identity
    return new Promise(resolve => {
      const socket = dialMember(this.#context, nodeId, address, greeting => {
        this.#ownDials.delete(socket)
        resolve('why' in greeting && greeting.why !== hasSameId(nodeId) ? greeting.why : undefined)
      })
      this.#ownDials.add(socket)
    })
  }

  /** Closes strangers. Resolves when the connections of members have ended too. */
  close(): Promise<void> {
    for (const socket of this.#ownDials) socket.destroy()
    for (const raw of [...this.#strangers.keys()]) {
      this.#forget(raw)
      raw.destroy()
    }
    return new Promise(resolve => this.#server.close(() => resolve()))
  }

  #arrived(raw: Socket): void {
    // After an error the socket closes by itself.
    raw.on('error', () => {})
    const { limits, clock } = this.#context
    if (this.#strangers.size >= limits.strangersMax) this.#makeRoom()
    const timeoutMs = limits.handshakeTimeoutMs
    const expire = (): void => {
      this.#refuse(raw, 'handshakeTimeout', `no handshake within ${timeoutMs} ms`)
    }
    this.#strangers.set(raw, {
      address: addressText({ host: raw.remoteAddress ?? 'unknown', port: raw.remotePort ?? 0 }),
      cancelTimeout: clock.after(timeoutMs, expire),
      isReady: false,
    })
    raw.once('close', () => this.#closed(raw))
  }

  #ready(raw: Socket, socket: Socket): void {
    const stranger = this.#strangers.get(raw)
    if (stranger === undefined) {
      socket.destroy()
      return
    }
    stranger.isReady = true
    if (socket !== raw) socket.on('error', () => raw.destroy())
    exchangeHellos(socket, this.#context.identity, undefined, greeting => {
      if ('refusal' in greeting) this.#refuse(raw, greeting.refusal, greeting.why)
      else if (this.#forget(raw)) this.#onMember(socket, greeting)
    })
  }

  #makeRoom(): void {
    const strangers = [...this.#strangers]
    const [oldest] = strangers.find(([, { isReady }]) => !isReady) ?? strangers[0]
    this.#refuse(oldest, 'crowded', 'it was the oldest of too many new connections')
  }

  #closed(raw: Socket): void {
    const isTls = this.#context.sockets.isSecure && this.#strangers.get(raw)?.isReady === false
    this.#refuse(raw, isTls ? 'tls' : 'closedEarly', 'it has closed')
  }

  #refuse(raw: Socket, refusal: Refusal, why: string): void {
    const stranger = this.#forget(raw)
    if (stranger === undefined) return
    const { incidents, identity } = this.#context
    const isOwn = this.#ownDials.size > 0 && why === hasSameId(identity.nodeId)
    if (!isOwn) incidents.count(refusal, { address: stranger.address, why })
    raw.destroy()
  }

  /** @returns undefined if the connection was no stranger */
  #forget(raw: Socket): Stranger | undefined {
    const stranger = this.#strangers.get(raw)
    if (stranger === undefined) return undefined
    this.#strangers.delete(raw)
    stranger.cancelTimeout()
    return stranger
  }
}
