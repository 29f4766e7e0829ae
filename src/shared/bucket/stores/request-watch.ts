/**
 * Ends a request to a bucket when it stands still, however long it has run. The limits of the SDKs
 * count from the start of a request, and so would end a large upload on a slow link.
 */
import { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { Readable } from 'node:stream'
import { clock, type Timer } from '../../clock.ts'
import { pendingLookupNote } from '../../system/name-lookup.ts'
import { unsentBytes } from '../../system/unsent-bytes.ts'
import { closeIdleSince } from '../idle-connections.ts'

/** The call that a request belongs to. */
interface Watched {
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: (() => void) | undefined
}

/** How long a request may go on without progress. Several fit into the deadline of an object. */
export const STALL_MS = 10_000
/** A larger body is written in pieces of this size, each of which is progress. */
export const PIECE_BYTES: number = 64 * 1024
/** A request has stalled when so many looks in a row find no progress. */
const LOOKS = 10
/**
 * Up to so many sent bytes may wait in buffers on the way, where their progress cannot be seen. A
 * body of this size may stand still twice as long as an empty one.
 */
const HIDDEN_BYTES = 4 * 1024 * 1024

/** Watches one request, from its start to the last byte of its answer. */
export class RequestWatch {
  /** Why the watch has ended the request. */
  stall: Error | undefined
  readonly #stallMs: number
  readonly #call: Watched
  readonly #abort = new AbortController()
  readonly #timer: Timer
  /** Looks are counted, not time: a thread that was busy has not seen the progress yet. */
  #idleLooks = 0
  #idleLooksMax = LOOKS
  #movedAt = clock.monotonicMs()
  /** Gives a number that changes with progress. */
  #measure: () => number | undefined | Promise<number | undefined> = () => undefined
  #measured: number | undefined
  #answer: IncomingMessage | undefined
  #hasEnded = false

  constructor(stallMs: number, call: Watched) {
    this.#stallMs = stallMs
    this.#call = call
    this.#timer = clock.setInterval(() => void this.#look(), stallMs / LOOKS).unref()
    call.signal?.addEventListener('abort', this.#stop)
    if (call.signal?.aborted) this.#stop()
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  /** The body as a stream, which is read as fast as the connection takes it. */
  send(...parts: Uint8Array[]): Readable {
    const body = new BodyStream(parts, this.progress)
    const sizeBytes = parts.reduce((sum, { length }) => sum + length, 0)
    this.#idleLooksMax = LOOKS * (1 + Math.min(1, sizeBytes / HIDDEN_BYTES))
    // The system takes megabytes at once, and asks for more only when it has sent much of them.
    this.#measure = () => (this.#idleLooks > 1 ? unsentBytes(body.socket) : this.#measured)
    return body
  }

  receive(answer: unknown): void {
    if (!(answer instanceof IncomingMessage) || answer.complete || answer.destroyed) {
      this.end()
      return
    }
    const { socket } = answer
    this.#answer = answer
    this.#idleLooks = 0
    this.#idleLooksMax = LOOKS
    this.#measure = () => socket.bytesRead
    this.#measured = socket.bytesRead
    answer.once('close', () => this.end())
  }

  /** The request got no response. Its retry must not take an equally old connection. */
  fail(): void {
    if (!this.#call.signal?.aborted) closeIdleSince(this.#movedAt)
    this.end()
  }

  end(): void {
    this.#hasEnded = true
    clock.clear(this.#timer)
    this.#call.signal?.removeEventListener('abort', this.#stop)
  }

  readonly #stop = (): void => this.#abort.abort()

  readonly progress = (): void => {
    this.#idleLooks = 0
    this.#movedAt = clock.monotonicMs()
    if (!this.#hasEnded) this.#call.onProgress?.()
  }

  async #look(): Promise<void> {
    if (this.#answer?.complete) return this.end()
    this.#idleLooks++
    const measured = await this.#measure()
    if (this.#hasEnded) return
    if (this.#measured !== undefined && measured !== this.#measured) this.progress()
    this.#measured = measured
    // This comes before the stall, because the caller may have a shorter limit, and retry sooner.
    if (this.#idleLooks >= LOOKS / 2) closeIdleSince(this.#movedAt)
    if (this.#idleLooks < this.#idleLooksMax) return
    const idleMs = Math.round((this.#idleLooks * this.#stallMs) / LOOKS)
    const text = `no progress for ${idleMs} ms${pendingLookupNote()}`
    this.stall = Object.assign(new Error(text), { name: 'TimeoutError' })
    this.end()
    this.#answer?.destroy(this.stall)
    this.#stop()
  }
}

/** The body of a request. It knows the request's socket, because the SDK pipes it there. */
class BodyStream extends Readable {
  readonly #parts: Uint8Array[]
  readonly #onPiece: () => void
  #request: { socket?: Socket | null } | undefined

  constructor(parts: readonly Uint8Array[], onPiece: () => void) {
    super()
    this.#parts = parts.filter(({ length }) => length > 0)
    this.#onPiece = onPiece
  }

  get socket(): Socket | undefined {
    return this.#request?.socket ?? undefined
  }

  override pipe<T extends NodeJS.WritableStream>(request: T, options?: { end?: boolean }): T {
    this.#request = request as object
    return super.pipe(request, options)
  }

  override _read(): void {
    const part = this.#parts.shift()
    if (part !== undefined && part.length > PIECE_BYTES) {
      this.#parts.unshift(part.subarray(PIECE_BYTES))
    }
    this.#onPiece()
    this.push(part?.subarray(0, PIECE_BYTES) ?? null)
  }
}
