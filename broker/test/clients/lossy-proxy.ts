/**
 * A proxy in front of a broker. Of the answers to Produce, every third one gets lost: the proxy cuts
 * the connection instead, as a network does that fails when the broker has done its work.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

const PRODUCE = 0
const LOSS_INTERVAL = 3

export class LossyProxy implements AsyncDisposable {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #toBroker = new Set<Socket>()
  #answers = 0
  /** How many answers were lost. */
  losses = 0

  private constructor(brokerPort: number) {
    this.#server = createServer(client => this.#join(client, connect(brokerPort, '127.0.0.1')))
  }

  static async open(brokerPort: number): Promise<LossyProxy> {
    const proxy = new LossyProxy(brokerPort)
    proxy.#server.listen(0, '127.0.0.1')
    await once(proxy.#server, 'listening')
    return proxy
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** Holds back the answers on the connections that are open now. New connections work. */
  stall(): Disposable {
    const stalled = [...this.#toBroker]
    for (const socket of stalled) socket.pause()
    return {
      [Symbol.dispose](): void {
        for (const socket of stalled) socket.resume()
      },
    }
  }

  #join(client: Socket, broker: Socket): void {
    this.#toBroker.add(broker)
    const cut = (): void => {
      this.#toBroker.delete(broker)
      for (const socket of [client, broker]) {
        socket.destroy()
        this.#sockets.delete(socket)
      }
    }
    for (const socket of [client, broker]) {
      this.#sockets.add(socket)
      socket.on('error', cut).on('close', cut)
    }
    /** Of the requests that are not answered yet. Answers come in their order. */
    const apis: number[] = []
    onFrames(client, frame => {
      apis.push(frame.readInt16BE(4))
      broker.write(frame)
    })
    onFrames(broker, frame => {
      if (apis.shift() === PRODUCE && ++this.#answers % LOSS_INTERVAL === 0) {
        this.losses++
        cut()
      }
      if (!client.destroyed) client.write(frame)
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = once(this.#server, 'close')
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }
}

/** Calls `use` with each whole frame: an int32 size, and so many bytes. */
function onFrames(socket: Socket, use: (frame: Buffer) => void): void {
  let rest = Buffer.alloc(0)
  socket.on('data', chunk => {
    rest = Buffer.concat([rest, chunk])
    while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE(0)) {
      const size = 4 + rest.readInt32BE(0)
      use(rest.subarray(0, size))
      rest = rest.subarray(size)
    }
  })
}
