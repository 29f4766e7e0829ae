/** Connections in memory between the rig's clients and the real servers of the brokers. */
import { Server } from 'node:net'
import { Duplex } from 'node:stream'

const LATENCY_MS = 0.25
/** Node reads so much at a time. */
const READ_BYTES = 64 * 1024
/** The system still delivers so much of what a client has sent before it closed. */
const SYSTEM_BYTES = 1024 * 1024
const NOTHING = Buffer.alloc(0)

/** The server that listens. A story has one broker at a time. */
let listening: Server | undefined

/** Servers open no port. @returns a function that puts the originals back */
export function substituteServers(): () => void {
  const { listen, address, close } = Server.prototype
  Object.assign(Server.prototype, {
    listen(this: Server) {
      listening = this
      setImmediate(() => this.emit('listening'))
      return this
    },
    address: () => ({ address: '127.0.0.1', family: 'IPv4', port: 9092 }),
    close(this: Server) {
      if (listening === this) listening = undefined
      setImmediate(() => this.emit('close'))
      return this
    },
  })
  return () => {
    Object.assign(Server.prototype, { listen, address, close })
    listening = undefined
  }
}

export interface Receiver {
  /** @param frame a response behind its size */
  onResponse(frame: Buffer): void
  /** The broker has closed the connection, or refused it. */
  onClose(): void
}

/** A client's end. Its requests wait here until the broker reads them. */
export class ClientSocket {
  readonly #receiver: Receiver
  readonly #peer: Duplex
  /** Each request is joined only when it is read, so a waiting one takes no memory. */
  #requests: (readonly Buffer[])[] = []
  #unread: Buffer = NOTHING
  #isWanted = false
  #isClosed = false
  #received: Buffer[] = []
  #receivedBytes = 0

  constructor(receiver: Receiver) {
    this.#receiver = receiver
    const peer = new Duplex({
      ...{ allowHalfOpen: false, highWaterMark: READ_BYTES },
      read: () => {
        this.#isWanted = true
        this.#feed()
      },
      writev: (writes, done) => {
        if (this.#isClosed) return done(new Error('EPIPE'))
        const bytes = Buffer.concat(writes.map(({ chunk }) => chunk))
        Object.assign(peer, { bytesWritten: Reflect.get(peer, 'bytesWritten') + bytes.length })
        setTimeout(() => this.#receive(bytes), LATENCY_MS)
        done()
      },
    })
    Object.assign(peer, { remoteAddress: '127.0.0.1', bytesWritten: 0, setNoDelay: () => peer })
    this.#peer = peer
    const onClose = (): void => {
      if (!this.#isClosed) receiver.onClose()
      this.#isClosed = true
    }
    peer.on('finish', () => setTimeout(() => peer.destroy(), LATENCY_MS))
    peer.on('close', () => setTimeout(onClose, LATENCY_MS))
    if (listening === undefined) peer.destroy()
    else listening.emit('connection', peer)
  }

  /** @param chunks a request without its size */
  send(chunks: readonly Buffer[]): void {
    const size = Buffer.allocUnsafe(4)
    size.writeInt32BE(sizeOf(chunks))
    setTimeout(() => {
      if (this.#isClosed) return
      this.#requests.push([size, ...chunks])
      this.#feed()
    }, LATENCY_MS)
  }

  close(): void {
    this.#isClosed = true
    let keptBytes = this.#unread.length
    this.#requests = this.#requests.filter(chunks => {
      keptBytes += sizeOf(chunks)
      return keptBytes <= SYSTEM_BYTES
    })
    setTimeout(() => this.#feed(), LATENCY_MS)
  }

  #feed(): void {
    if (!this.#isWanted) return
    if (this.#unread.length === 0) this.#unread = Buffer.concat(this.#requests.shift() ?? [])
    const chunk = this.#unread.subarray(0, READ_BYTES)
    if (chunk.length === 0 && !this.#isClosed) return
    this.#unread = chunk.length < this.#unread.length ? this.#unread.subarray(READ_BYTES) : NOTHING
    this.#isWanted = false
    this.#peer.push(chunk.length > 0 ? chunk : null)
  }

  #receive(bytes: Buffer): void {
    this.#received.push(bytes)
    this.#receivedBytes += bytes.length
    while (!this.#isClosed && this.#receivedBytes >= 4) {
      const end = 4 + Buffer.concat(this.#received, 4).readInt32BE()
      if (this.#receivedBytes < end) return
      const all = this.#received.length === 1 ? this.#received[0] : Buffer.concat(this.#received)
      this.#received = all.length > end ? [all.subarray(end)] : []
      this.#receivedBytes -= end
      this.#receiver.onResponse(all.subarray(4, end))
    }
  }
}

export function sizeOf(chunks: readonly Buffer[]): number {
  return chunks.reduce((sum, { length }) => sum + length, 0)
}
