/** Accepts the connections of clients, and ends them with the broker. */

import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { clock, nextTurn } from 'waymark/internal'
import { freeSpares } from '../protocol/leased-memory.ts'
import { Connection, type ConnectionOptions } from './connection.ts'

/** Clients have so long to close their connections when the broker ends. */
const CLOSE_MS = 500

export interface ListenerOptions extends Omit<ConnectionOptions, 'onClose' | 'onError'> {
  readonly host: string
  /** 0: any that is free. */
  readonly port: number
  /** Further ones are closed at once. */
  readonly connectionsMax: number
  /** @param client undefined: no connection could be accepted */
  onError(error: unknown, client: Connection | undefined): void
}

export class Listener {
  readonly #server: Server
  readonly #connections = new Set<Connection>()
  readonly #closed: Promise<void>
  /** Set by close(). */
  #onLastClosed: (() => void) | undefined

  private constructor(options: ListenerOptions) {
    const onClose = (connection: Connection): void => {
      this.#connections.delete(connection)
      if (this.#connections.size === 0) this.#onLastClosed?.()
    }
    // The server does not count a socket whose handle has moved (direct-socket.ts).
    this.#server = createServer({ pauseOnConnect: true }, socket => {
      if (this.#connections.size >= options.connectionsMax) socket.destroy()
      else this.#connections.add(new Connection(socket, { ...options, onClose }))
    })
    this.#closed = new Promise(resolve => this.#server.once('close', () => resolve()))
  }

  /** @throws the error of the system, for example EADDRINUSE */
  static async open(options: ListenerOptions): Promise<Listener> {
    const listener = new Listener(options)
    const server = listener.#server
    server.listen(options.port, options.host)
    await once(server, 'listening')
    // For example when the process has no file descriptors left.
    server.on('error', error => options.onError(error, undefined))
    return listener
  }

  /** Binds the address for a moment. @throws as open() */
  static async expectFree({ host, port }: Pick<ListenerOptions, 'host' | 'port'>): Promise<void> {
    const server = createServer(socket => socket.destroy())
    await once(server.listen(port, host), 'listening')
    await once(server.close(), 'close')
  }

  get connections(): number {
    return this.#connections.size
  }

  get port(): number {
    const address = this.#server.address()
    return typeof address === 'object' && address !== null ? address.port : 0
  }

  /** Accepts no more connections. */
  stop(): void {
    this.#server.close()
  }

  /** Ends all connections at once, without their answers. Call close() afterwards. */
  destroy(): void {
    this.stop()
    for (const connection of this.#connections) connection.close()
  }

  /** Ends all connections, after the answers to requests that are done. */
  async close(): Promise<void> {
    this.stop()
    // A request that was done a moment ago has its answer after some promises.
    await nextTurn()
    for (const connection of this.#connections) connection.end()
    const timer = clock.setTimeout(() => {
      for (const connection of this.#connections) connection.close()
    }, CLOSE_MS)
    if (this.#connections.size > 0) {
      await new Promise<void>(resolve => {
        this.#onLastClosed = resolve
      })
    }
    await this.#closed
    clock.clear(timer)
    freeSpares()
  }
}
