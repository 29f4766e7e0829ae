/**
 * A client's connection: cuts what it sends into requests, and sends the answers.
 *
 * Invariants
 *  1. Answers leave in the order of the requests. Produce requests are worked on side by side,
 *     others one after the other, because their answers can be large.
 *  2. After a frame that is no valid request the connection is closed, and nothing else happens.
 *  3. A request that has begun to arrive is read to its end. One for which there is no room is not
 *     begun: until there is, nothing more is read, and the client has to wait.
 *  4. A client that stalls while it holds memory is closed early if others wait for that memory.
 */

import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { clock } from 'waymark/internal'
import { APIS } from '../protocol/apis.ts'
import { lease, release } from '../protocol/leased-memory.ts'
import { ProtocolError } from '../protocol/wire.ts'
import type { ClientMemory } from './client-memory.ts'
import { readingInto } from './direct-socket.ts'
import type { Identity } from './identity.ts'
import type { MemoryBudget } from './memory-budget.ts'
import { fullBudgetOf, RequestRoom } from './request-room.ts'
import { slicedWriter } from './sliced-writer.ts'

const PRODUCE = APIS.Produce.request.api

const FRAME_BYTES_MIN = 8
const SIZE_BYTES = 4
/** The size of a request and the number of its API. */
const HEAD_BYTES = 6
/** Requests of one connection that wait for their answers. */
const REQUESTS_MAX = 4096
/** A client that has so many bytes of answers to read gets no further request served. */
const UNREAD_BYTES_MAX = 1024 * 1024
const IDLE_MS = 10 * 60_000
const STALLED_MS = 60_000
/** After this share of that time, a stalled client has to make room for others. */
const PATIENCE_SHARE = 1 / 12
const NOTHING = Buffer.alloc(0)
/** All connections read into this, unless they know that a large part of a request comes next. */
const SHARED_ROOM = Buffer.allocUnsafeSlow(64 * 1024)
/** A connection that has to wait keeps what it has read, so most reads are small. */
const SMALL_ROOM = SHARED_ROOM.subarray(0, 4096)
const OWN_ROOM_BYTES_MIN = 4096

export interface ConnectionOptions {
  readonly frameBytesMax: number
  readonly memory: ClientMemory
  /** A connection without a request is closed after so many milliseconds. Default: 10 minutes. */
  readonly idleMs?: number
  /** So is one whose client stops within a request or an answer. Default: 1 minute. */
  readonly stalledMs?: number
  /**
   * Works on a request. An error that it throws or rejects with goes to onError(), and closes the
   * connection.
   * @returns the whole answer; undefined: none is sent
   */
  serve(
    frame: Buffer,
    connection: Connection,
    room: RequestRoom,
  ): Promise<readonly Uint8Array[] | undefined>
  onError(error: unknown, connection: Connection): void
  onClose(connection: Connection): void
}

interface Request {
  readonly room: RequestRoom
  /** undefined: it is being worked on. */
  answer: readonly Uint8Array[] | undefined
}

export class Connection {
  readonly remoteAddress: string
  readonly listener: string
  readonly principal: string
  /** By clock.monotonicMs(). */
  readonly connectedAt: number = clock.monotonicMs()
  readonly #socket: Socket
  /** Takes the answers: without TLS, the socket itself. */
  readonly #out: Writable
  readonly #options: ConnectionOptions
  /** What has come after the last request that was begun. */
  #rest: Buffer = NOTHING
  /** The request that is being read, and how many of its bytes are there. */
  #frame: Buffer | undefined
  #filled = 0
  #frameRoom: RequestRoom | undefined
  /** Those whose answers are not sent, in the order in which they came. */
  readonly #requests: Request[] = []
  /** A request other than Produce is being worked on. */
  #isOccupied = false
  #isSendDue = false
  /** The bytes of the answers that the client has not read yet. */
  #unreadBytes = 0
  /** The unread answers that the socket has. */
  readonly #sent: RequestRoom[] = []
  /** The budget for which the next request has waited last. */
  #awaited: MemoryBudget | undefined
  /** Set while the client stalls: the budgets of which it holds a part. */
  #blocked: ReadonlySet<MemoryBudget> | undefined
  readonly #goOn = (): void => this.#read()
  readonly #close = (): void => this.close()

  /** The part of #frame that the socket reads into. */
  #room: Buffer | undefined
  /** The last read has filled its room, so more has probably come. */
  #hasMore = false
  /** The chunks of answers that the socket has, and may not have sent yet. */
  #sentChunks: Uint8Array[] = []

  /** @param accepted is at the beginning of a request, and has nothing left to write */
  constructor(accepted: Socket, { listener, principal }: Identity, options: ConnectionOptions) {
    this.listener = listener
    this.principal = principal
    this.#options = options
    const socket = readingInto(accepted, {
      room: () => this.#nextRoom(),
      onRead: (sizeBytes, room) => this.#onRead(sizeBytes, room),
    })
    this.#socket = socket
    this.#out = 'encrypted' in socket ? slicedWriter(socket) : socket
    this.remoteAddress = socket.remoteAddress ?? ''
    socket.setNoDelay(true)
    socket.setTimeout(options.idleMs ?? IDLE_MS)
    socket.on('timeout', () => this.#onTimeout())
    this.#out.on('drain', () => this.#send())
    // The client is gone, which is no failure of the broker. 'close' follows.
    socket.on('error', () => {})
    socket.on('close', () => this.#onClose())
  }

  /** Nothing can be sent any more. */
  get isClosed(): boolean {
    return !(this.#socket.writable && this.#out.writable)
  }

  /** Closes the connection at once. */
  close(): void {
    this.#socket.destroy()
  }

  /** Sends the answers that are ready, and then closes when the client does. Reads nothing more. */
  end(): void {
    this.#send()
    this.#out.end()
    // What still comes is thrown away: closing with unread bytes would take the answers back.
    this.#socket.resume()
  }

  #fail(error: unknown): void {
    this.#options.onError(error, this)
    this.close()
  }

  #onClose(): void {
    this.#awaited?.forget(this.#goOn)
    this.#endStall()
    if (this.#frame !== undefined) release(this.#frame)
    this.#frameRoom?.onAnswered(0)
    for (const room of this.#unread()) room.onRead()
    // Requests that are still worked on hold this connection, and must not hold its buffers.
    this.#frame = undefined
    this.#frameRoom = undefined
    this.#sent.length = 0
    this.#room = undefined
    this.#rest = NOTHING
    this.#sentChunks = []
    this.#requests.length = 0
    this.#options.onClose(this)
  }

  #unread(): RequestRoom[] {
    const answered = this.#requests.filter(({ answer }) => answer !== undefined)
    return [...this.#sent, ...answered.map(({ room }) => room)]
  }

  /** The client has sent a part of a request, or has read a part of its answers. */
  get #isMidway(): boolean {
    return this.#frame !== undefined || this.#out.writableNeedDrain
  }

  /** Nothing was read or written for a while. A client that waits for an answer is not idle. */
  #onTimeout(): void {
    if (this.isClosed || this.#blocked !== undefined) this.close()
    else if (this.#isMidway) this.#beginStall()
    else if (this.#requests.length === 0) this.close()
  }

  #beginStall(): void {
    const blocked = new Set(this.#unread().map(({ answerBudget }) => answerBudget))
    const { requestBudget } = this.#frameRoom ?? {}
    if (requestBudget !== undefined) blocked.add(requestBudget)
    this.#blocked = blocked
    this.#socket.setTimeout((this.#options.stalledMs ?? STALLED_MS) * (1 - PATIENCE_SHARE))
    for (const budget of blocked) budget.addStalled(this.#close)
  }

  #endStall(): void {
    if (this.#blocked === undefined) return
    for (const budget of this.#blocked) budget.forget(this.#close)
    this.#blocked = undefined
  }

  // ---------------------------------------------------------------- requests

  #nextRoom(): Buffer {
    const frame = this.#frame
    const isLarge = frame !== undefined && frame.length - this.#filled >= OWN_ROOM_BYTES_MIN
    this.#room = isLarge && !this.isClosed ? frame.subarray(this.#filled) : undefined
    if (this.#room !== undefined) return this.#room
    const mayWait = this.#rest.length >= HEAD_BYTES || this.#options.memory.produce.isFull
    return this.#hasMore && !mayWait ? SHARED_ROOM : SMALL_ROOM
  }

  #onRead(sizeBytes: number, room: Buffer): void {
    if (this.isClosed) return
    this.#hasMore = sizeBytes === room.length && room !== this.#room
    if (room === this.#room) this.#filled += sizeBytes
    else {
      const chunk = room.subarray(0, sizeBytes)
      this.#rest = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    }
    this.#read()
    // The next read of any connection overwrites the shared room.
    if (this.#rest.buffer === SHARED_ROOM.buffer) this.#rest = Buffer.from(this.#rest)
  }

  /** Reads the requests that have come, as far as there is room for them. */
  #read(): void {
    if (this.isClosed) return
    try {
      while (this.#frame !== undefined || this.#begin()) {
        const frame = this.#frame as Buffer
        const taken = this.#rest.copy(frame, this.#filled)
        // An empty view would keep the socket's chunk for as long as the client is idle.
        this.#rest = taken === this.#rest.length ? NOTHING : this.#rest.subarray(taken)
        this.#filled += taken
        if (this.#filled < frame.length) break
        this.#serve(frame, this.#frameRoom as RequestRoom)
        this.#frame = undefined
        this.#frameRoom = undefined
      }
    } catch (error) {
      this.#fail(error)
      return
    }
    const socket = this.#socket
    const isWaiting = this.#frame === undefined && this.#rest.length >= HEAD_BYTES
    if (isWaiting !== socket.isPaused()) {
      if (isWaiting) socket.pause()
      else socket.resume()
    }
    const { idleMs = IDLE_MS, stalledMs = STALLED_MS } = this.#options
    const timeoutMs = this.#isMidway ? stalledMs * PATIENCE_SHARE : idleMs
    this.#endStall()
    if (socket.timeout !== timeoutMs) socket.setTimeout(timeoutMs)
  }

  /** Begins the next request. @returns false: it has not come yet, or has to wait */
  #begin(): boolean {
    const rest = this.#rest
    if (rest.length < SIZE_BYTES) return false
    const size = rest.readInt32BE(0)
    const { frameBytesMax, memory } = this.#options
    if (size < FRAME_BYTES_MIN || size > frameBytesMax) {
      const limits = `${FRAME_BYTES_MIN} to ${frameBytesMax}`
      throw new ProtocolError(`a request has ${size} bytes, not ${limits}`)
    }
    if (rest.length < HEAD_BYTES) return false
    const api = rest.readInt16BE(SIZE_BYTES)
    if (this.#mustWait(api, size)) return false
    this.#frameRoom = new RequestRoom(memory, api, size)
    // A handler that keeps bytes beyond its answer holds or copies them.
    this.#frame = lease(size)
    this.#filled = 0
    this.#rest = rest.subarray(SIZE_BYTES)
    return true
  }

  /** Whether there is no room for a request of this API. If so, #read() is called when there is. */
  #mustWait(api: number, sizeBytes: number): boolean {
    if (this.#requests.length >= REQUESTS_MAX || this.#unreadBytes >= UNREAD_BYTES_MAX) return true
    if (api !== PRODUCE && this.#isOccupied) return true
    const full = fullBudgetOf(this.#options.memory, api, sizeBytes)
    if (full !== this.#awaited) this.#awaited?.forget(this.#goOn)
    this.#awaited = full
    full?.whenFree(this.#goOn)
    return full !== undefined
  }

  #serve(frame: Buffer, room: RequestRoom): void {
    const request: Request = { room, answer: undefined }
    const answer = this.#options.serve(frame, this, room)
    this.#isOccupied ||= !room.isProduce
    this.#requests.push(request)
    answer.then(
      chunks => {
        release(frame)
        this.#onAnswer(request, chunks ?? [])
      },
      error => {
        this.#fail(error)
        this.#onAnswer(request, [])
      },
    )
  }

  // ---------------------------------------------------------------- answers

  #onAnswer(request: Request, answer: readonly Uint8Array[]): void {
    const { room } = request
    let sizeBytes = 0
    if (!this.isClosed) for (const { length } of answer) sizeBytes += length
    room.onAnswered(sizeBytes)
    if (!room.isProduce) this.#isOccupied = false
    if (this.isClosed) {
      room.onRead()
      return
    }
    request.answer = answer
    this.#unreadBytes += sizeBytes
    // Requests that are committed together are answered together, with one call of the system.
    if (this.#isSendDue) return
    this.#isSendDue = true
    clock.setImmediate(() => {
      this.#isSendDue = false
      this.#send()
    })
  }

  /** Sends the answers that are next in order, until the client has to read first. */
  #send(): void {
    if (this.isClosed) return
    const socket = this.#out
    let count = 0
    socket.cork()
    for (; !socket.writableNeedDrain; count++) {
      const answer = this.#requests[count]?.answer
      if (answer === undefined) break
      for (const chunk of answer) {
        socket.write(chunk)
        this.#sentChunks.push(chunk)
      }
      this.#sent.push(this.#requests[count].room)
    }
    socket.uncork()
    this.#requests.splice(0, count)
    if (socket.writableLength === 0) for (const chunk of this.#sentChunks.splice(0)) release(chunk)
    if (!socket.writableNeedDrain) {
      // Chunks that the socket still has are left to the garbage collector.
      this.#sentChunks.length = 0
      for (const room of this.#sent.splice(0)) {
        this.#unreadBytes -= room.answerBytes
        room.onRead()
      }
    }
    this.#read()
  }
}
