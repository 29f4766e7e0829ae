/** One end of a simulated connection (tcp.ts), with the methods of a Socket that members use. */
import { EventEmitter } from 'node:events'
import type { Host } from './host.ts'

const SEGMENT_BYTES_MAX = 4096
const HEADER_BYTES = 60

export type Segment = Uint8Array | 'open' | 'close'

/** The size of a segment on the link. */
export function bytesOf(segment: Segment): number {
  return HEADER_BYTES + (typeof segment === 'string' ? 0 : segment.length)
}

export class TcpSocket extends EventEmitter {
  readonly host: Host
  /** The node at the other end. */
  readonly to: number
  other: TcpSocket | undefined
  destroyed = false
  readonly #life: number
  readonly #sendBufferBytes: number
  readonly #onOutput: (frame?: Uint8Array) => void
  readonly #output: Segment[] = ['open']
  readonly #input: Segment[] = []
  #writtenBytes = 0
  #sentBytes = 0
  /** Writes that the send buffer has not taken yet, with the position of their end. */
  readonly #blocked: { end: number; onTaken: () => void }[] = []
  #isPaused = false

  constructor(
    host: Host,
    to: number,
    sendBufferBytes: number,
    onOutput: (frame?: Uint8Array) => void,
  ) {
    super()
    this.host = host
    this.to = to
    this.#life = host.life
    this.#sendBufferBytes = sendBufferBytes
    this.#onOutput = onOutput
  }

  get writableLength(): number {
    return Math.max(0, this.#writtenBytes - this.#sentBytes - this.#sendBufferBytes)
  }

  write(frame: Uint8Array, onTaken: () => void = () => {}): void {
    if (this.destroyed || !this.host.takesEffect()) return
    this.#output.push(frame.slice())
    this.#writtenBytes += frame.length
    this.#blocked.push({ end: this.#writtenBytes, onTaken })
    this.#unblock()
    this.#onOutput(frame)
  }

  end(frame?: Uint8Array): void {
    if (frame !== undefined) this.write(frame)
    this.destroy()
  }

  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    this.#output.push('close')
    this.#onOutput()
    this.#soon(() => this.emit('close'))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#soon(() => this.#read())
  }

  /** All writes of an event leave together in any case. */
  cork(): void {}
  uncork(): void {}

  // -------------------------------------------------------------- for the network

  /** Whether its process has ended. */
  get isOrphan(): boolean {
    return this.host.life !== this.#life
  }

  get hasOutput(): boolean {
    return this.#output.length > 0
  }

  get nextSegmentBytes(): number {
    return Math.min(SEGMENT_BYTES_MAX, this.#writtenBytes - this.#sentBytes)
  }

  takeSegment(): Segment {
    const output = this.#output
    if (typeof output[0] === 'string') return output.shift() as Segment
    const segment = new Uint8Array(this.nextSegmentBytes)
    for (let at = 0; at < segment.length; ) {
      const frame = output.shift() as Uint8Array
      const part = frame.subarray(0, segment.length - at)
      segment.set(part, at)
      at += part.length
      if (part.length < frame.length) output.unshift(frame.subarray(part.length))
    }
    this.#sentBytes += segment.length
    this.#unblock()
    return segment
  }

  receive(segment: Segment): void {
    if (this.isOrphan || this.destroyed) {
      // The reset makes the other end drop what it has not sent yet.
      if (this.other !== undefined) this.other.#discardOutput()
      return
    }
    this.#input.push(segment)
    this.host.run(() => this.#read())
  }

  #discardOutput(): void {
    if (!this.destroyed || !this.hasOutput) return
    this.#output.splice(0, this.#output.length - 1)
    this.#sentBytes = this.#writtenBytes
  }

  #read(): void {
    while (!this.#isPaused && !this.destroyed && this.#input.length > 0) {
      const segment = this.#input.shift()
      if (segment === 'open') this.emit('connect')
      else if (segment === 'close') this.destroy()
      else this.emit('data', segment)
    }
  }

  #unblock(): void {
    const blocked = this.#blocked
    while (blocked.length > 0 && blocked[0].end <= this.#sentBytes + this.#sendBufferBytes) {
      this.#soon(blocked[0].onTaken)
      blocked.shift()
    }
  }

  #soon(work: () => void): void {
    if (!this.isOrphan) this.host.later(0, work)
  }
}
