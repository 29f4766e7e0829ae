/**
 * A network of byte streams, on which the product's whole transport runs. As with TCP, nothing is
 * lost or reordered. The sockets of a node share its bandwidth in turns, and each has a send buffer.
 * A cut tells nobody: the streams stall, and continue with a retransmission after it has healed.
 */
import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import type { PeerAddress } from '../../../src/main/net/options.ts'
import type { SocketServerEvents, Sockets } from '../../../src/main/net/sockets.ts'
import type { EventQueue } from '../core/event-queue.ts'
import type { Host } from './host.ts'
import { bytesOf, TcpSocket } from './tcp-socket.ts'

const RETRANSMIT_MS = { min: 200, max: 3200 }

/** Whether a segment of this size is dropped. */
export type Cut = (from: number, to: number, bytes: number) => boolean
export const NO_CUT: Cut = () => false

export class Tcp {
  /** One way. It must not fall while bytes are in flight. */
  delayMs: (from: number, to: number) => number = () => 0.5
  /** The bandwidth with which each node sends. */
  bytesPerMs = 125_000
  sendBufferBytes: number = 4 * 1024 * 1024
  cut: Cut = NO_CUT
  /** Sees each frame that a node writes. */
  onWrite: (to: number, frame: Uint8Array) => void = () => {}
  readonly #queue: EventQueue
  readonly #listeners = new Map<number, { host: Host; life: number; events: SocketServerEvents }>()
  readonly #open = new Set<TcpSocket>()
  /** Sockets that wait for their turn, or for a retransmission. */
  readonly #sending = new Set<TcpSocket>()
  /** By node: when its link has sent all segments that it was given. */
  readonly #freeAtMs = new Map<number, number>()

  constructor(queue: EventQueue) {
    this.#queue = queue
  }

  socketsOf(host: Host): Sockets {
    const sockets = {
      isSecure: false,
      dial: (address: PeerAddress, _: unknown, onReady: () => void) => {
        const socket = this.#socket(host, Number(address.host.split('-')[1]))
        return socket.once('connect', onReady)
      },
      allClosed: async () => {},
      createServer: (events: SocketServerEvents) => this.#server(host, events),
    }
    return sockets as unknown as Sockets
  }

  /** Closes the sockets of processes that have ended, as their kernel does. */
  closeOrphans(): void {
    for (const socket of this.#open) {
      if (socket.isOrphan) socket.destroy()
      if (socket.destroyed) this.#open.delete(socket)
    }
  }

  #server(host: Host, events: SocketServerEvents): EventEmitter {
    const server = new EventEmitter()
    return Object.assign(server, {
      listen: () => {
        this.#listeners.set(host.id, { host, life: host.life, events })
        host.later(0, () => server.emit('listening'))
      },
      close: (onClosed: () => void) => {
        this.#listeners.delete(host.id)
        onClosed()
      },
    })
  }

  #socket(host: Host, to: number): TcpSocket {
    const socket: TcpSocket = new TcpSocket(host, to, this.sendBufferBytes, frame => {
      if (frame !== undefined) this.onWrite(to, frame)
      this.#wake(socket)
    })
    this.#open.add(socket)
    this.#wake(socket)
    return socket
  }

  #wake(socket: TcpSocket): void {
    if (this.#sending.has(socket)) return
    this.#sending.add(socket)
    this.#queue.after(0, () => this.#transmit(socket))
  }

  /** A socket has one segment at a time in its node's queue, so none starves another. */
  #transmit(socket: TcpSocket, retransmitMs: number = RETRANSMIT_MS.min): void {
    const [queue, from, to] = [this.#queue, socket.host.id, socket.to]
    if (this.cut(from, to, socket.nextSegmentBytes)) {
      const nextMs = Math.min(2 * retransmitMs, RETRANSMIT_MS.max)
      queue.after(retransmitMs, () => this.#transmit(socket, nextMs))
      return
    }
    const segment = socket.takeSegment()
    const beginMs = Math.max(queue.nowMs, this.#freeAtMs.get(from) ?? 0)
    const endMs = beginMs + bytesOf(segment) / this.bytesPerMs
    this.#freeAtMs.set(from, endMs)
    queue.after(endMs - queue.nowMs + this.delayMs(from, to), () => {
      if (socket.other !== undefined) socket.other.receive(segment)
      else if (segment === 'open') this.#accept(socket)
    })
    if (socket.hasOutput) queue.after(endMs - queue.nowMs, () => this.#transmit(socket))
    else this.#sending.delete(socket)
  }

  #accept(client: TcpSocket): void {
    const listener = this.#listeners.get(client.to)
    if (listener === undefined || listener.life !== listener.host.life) {
      this.#queue.after(this.delayMs(client.to, client.host.id), () => client.receive('close'))
      return
    }
    const socket = this.#socket(listener.host, client.host.id)
    socket.other = client
    client.other = socket
    listener.host.run(() => {
      const accepted = socket as unknown as Socket
      listener.events.onArrival(accepted)
      listener.events.onReady(accepted, accepted)
    })
  }
}
