/**
 * The local socket by which the owner learns that a thread attaches, and that it has gone. Node
 * tells only a thread's parent of its end, but it closes the sockets of a thread however that ends.
 * Nothing is sent to a connection: a stranger learns nothing, and needs the secret to get a seat.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import { createServer, type Server, type Socket } from 'node:net'
import { clock } from '../../shared/clock.ts'
import { localSocketPath } from '../../shared/system/threads.ts'
import type { Logger } from '../base/logger.ts'
import { HELLO_LENGTH } from './messages.ts'

const CONNECTIONS_MAX = 1024
const HELLO_MS = 60_000

export interface Visitors {
  entered(hello: string): void
  /** The thread runs no more code that uses the store. */
  left(hello: string): void
}

export class Door {
  readonly path: string
  readonly #secret: Buffer
  readonly #visitors: Visitors
  readonly #server: Server
  readonly #sockets = new Set<Socket>()

  constructor(secret: string, logger: Logger, visitors: Visitors) {
    this.path = localSocketPath(`waymark-${randomBytes(12).toString('hex')}`)
    this.#secret = Buffer.from(secret, 'latin1')
    this.#visitors = visitors
    this.#server = createServer(socket => this.#greet(socket)).unref()
    this.#server.maxConnections = CONNECTIONS_MAX
    this.#server.on('error', err => logger.warn({ err }, 'a thread cannot attach'))
    this.#server.listen({ path: this.path, exclusive: true })
  }

  #greet(socket: Socket): void {
    const late = clock.setTimeout(() => socket.destroy(), HELLO_MS).unref()
    let hello = ''
    let hasEntered = false
    this.#sockets.add(socket.unref())
    socket.on('data', bytes => {
      if (hasEntered) return
      hello += bytes.toString('latin1')
      if (hello.length < HELLO_LENGTH) return
      const given = Buffer.from(hello.slice(0, this.#secret.length), 'latin1')
      hasEntered = hello.length === HELLO_LENGTH && timingSafeEqual(given, this.#secret)
      clock.clear(late)
      if (hasEntered) this.#visitors.entered(hello)
      else socket.destroy()
    })
    // 'close' follows every error.
    socket.on('error', () => {})
    socket.on('close', () => {
      clock.clear(late)
      this.#sockets.delete(socket)
      if (hasEntered) this.#visitors.left(hello)
    })
  }

  close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    return new Promise(resolve => this.#server.close(() => resolve()))
  }
}
