/**
 * A connection whose client has not proved yet who it is, by TLS or by a login.
 *
 * Invariants
 *  1. It is closed when its time is over, whatever it does meanwhile. Its wait in the broker's
 *     queues does not count, and has a limit of its own.
 *  2. It is read one frame at a time, into memory that no client with a login could wait for.
 *  3. It is reported as failed at most once.
 */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { clock, type Timer } from 'waymark/internal'

/** A client has so long for TLS and its login together, also if its process opens thousands. */
export const LOGIN_MS = 30_000
export const QUEUED_MS_MAX = 60_000
export const FRAME_BYTES_MAX = 64 * 1024
const SIZE_BYTES = 4
/** All connections abort with this error: a new one for each would cost a stack trace. */
const ENDED = new DOMException('the connection has ended', 'AbortError')

/** The values of the label `reason` in docs/reference/metrics.md. */
export type LoginFailure =
  | 'credentials'
  | 'mechanism'
  | 'protocol'
  | 'tls'
  | 'timeout'
  | 'crowded'
  | 'issuer'
  | 'expired'

/** The message is for the log. It quotes nothing but the name of a known user. */
export class LoginError extends Error {
  override readonly name = 'LoginError'
  readonly reason: LoginFailure

  constructor(reason: LoginFailure, message: string) {
    super(message)
    this.reason = reason
  }
}

export class Stranger {
  readonly remoteAddress: string
  /** Since when the login has made no progress, by clock.monotonicMs(); undefined: it is served. */
  waitsSince: number | undefined = clock.monotonicMs()
  /** Called when its TLS handshake has succeeded. */
  onSecured: (() => void) | undefined
  #isAdmitted = false
  #socket: Socket
  readonly #ended = new AbortController()
  readonly #timeoutMs: number
  #deadline: Timer
  #endsAt = 0
  #onFailure: ((error: LoginError) => void) | undefined

  /** @param accepted has not read yet */
  constructor(
    accepted: Socket,
    remoteAddress: string,
    timeoutMs: number,
    onFailure: (error: LoginError) => void,
  ) {
    this.remoteAddress = remoteAddress
    this.#socket = accepted.setNoDelay(true)
    this.#onFailure = onFailure
    this.#timeoutMs = timeoutMs
    this.#deadline = this.#endAfter(timeoutMs)
    this.#watch(accepted)
  }

  #endAfter(leftMs: number): Timer {
    this.#endsAt = clock.monotonicMs() + leftMs
    const message = `the client has not authenticated within ${this.#timeoutMs} ms`
    return clock.setTimeout(() => this.refuse(new LoginError('timeout', message)), leftMs)
  }

  /** Stops the client's time while it waits for the broker. Its silence counts anew afterwards. */
  async whileQueued(queued: Promise<void>): Promise<void> {
    const leftMs = Math.max(1, this.#endsAt - clock.monotonicMs())
    clock.clear(this.#deadline)
    const message = `the client has waited ${QUEUED_MS_MAX} ms for its turn to authenticate`
    const giveUp = (): void => this.refuse(new LoginError('crowded', message))
    if (!this.signal.aborted) this.#deadline = clock.setTimeout(giveUp, QUEUED_MS_MAX)
    await queued
    clock.clear(this.#deadline)
    this.signal.throwIfAborted()
    this.waitsSince = clock.monotonicMs()
    this.#deadline = this.#endAfter(leftMs)
  }

  #watch(socket: Socket): void {
    // The client is gone. After a damaged record, a TLS socket would stay open.
    socket.on('error', () => socket.destroy())
    socket.once('close', () => this.#end())
  }

  #end(): void {
    clock.clear(this.#deadline)
    this.#ended.abort(ENDED)
  }

  get socket(): Socket {
    return this.#socket
  }

  /** Aborts when the connection is closed. */
  get signal(): AbortSignal {
    return this.#ended.signal
  }

  get isAdmitted(): boolean {
    return this.#isAdmitted
  }

  get isClosed(): boolean {
    return !this.#socket.writable
  }

  /** From now on, frames go through this TLS socket around the accepted one. */
  secure(socket: Socket): void {
    this.#socket = socket
    this.#watch(socket)
    this.onSecured?.()
  }

  /** The next frame, without its size. @throws LoginError; AbortError when the connection ends */
  async read(): Promise<Buffer> {
    const size = (await this.#take(SIZE_BYTES)).readUInt32BE()
    if (size <= FRAME_BYTES_MAX) return await this.#take(size)
    throw new LoginError(
      'protocol',
      `a frame before authentication has over ${FRAME_BYTES_MAX} bytes`,
    )
  }

  async #take(sizeBytes: number): Promise<Buffer> {
    const socket = this.#socket
    const bytes = Buffer.allocUnsafeSlow(sizeBytes)
    for (let filled = 0; filled < sizeBytes; ) {
      // Parts are copied as they come: a list of many tiny ones would take far more memory.
      const part: Buffer | null = socket.read(
        Math.min(sizeBytes - filled, socket.readableLength || 1),
      )
      if (part === null) await once(socket, 'readable', { signal: this.signal })
      else filled += part.copy(bytes, filled)
    }
    return bytes
  }

  /** Resolves when the system has the bytes, or the connection is closed. */
  write(chunks: readonly Uint8Array[]): Promise<unknown> {
    return new Promise(resolve => this.#socket.write(Buffer.concat(chunks), resolve))
  }

  /** Reports a failure that the client is still to be told. */
  fail(error: LoginError): void {
    this.#onFailure?.(error)
    this.#onFailure = undefined
  }

  /** Reports a failure, and closes the connection. */
  refuse(error: LoginError): void {
    this.fail(error)
    this.close()
  }

  close(): void {
    this.#socket.destroy()
    this.#end()
  }

  /** Ends the time limit: the socket is a Connection's from now on. */
  admit(): Socket {
    this.#isAdmitted = true
    clock.clear(this.#deadline)
    return this.#socket
  }
}
