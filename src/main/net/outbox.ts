/**
 * Sends the frames of one connection. All frames of one turn of the event loop go to the socket in
 * one write, and the Raft messages of the turn, of all groups, in one frame.
 */

import type { Socket } from 'node:net'
import { RaftBatchWriter } from '../../codec/raft/raft-batch-writer.ts'
import type { Message } from '../../codec/raft/raft-messages.ts'
import { clock } from '../../shared/clock.ts'
import type { Traffic } from './context.ts'

/** A request. If it is settled before the end of the turn, its frame is not sent. */
export interface Sendable {
  isSettled: boolean
  isSent: boolean
}

interface Outgoing {
  readonly frame: Uint8Array
  readonly request: Sendable | undefined
  /** Called when the system has taken the frame. */
  readonly onWritten: () => void
}

/** The memory of a larger batch is not kept for the next one. */
const SPARE_BYTES_MAX = 1_048_576

export class Outbox {
  /** All bytes that the socket was given. */
  bytesSent = 0
  readonly #socket: Socket
  readonly #self: number
  readonly #traffic: Traffic
  #queue: Outgoing[] = []
  #queuedBytes = 0
  #batch: RaftBatchWriter | undefined
  /** A batch that was sent. New memory for each turn would cause full garbage collections. */
  #spare: RaftBatchWriter | undefined
  #isFlushOrdered = false
  /** Writes that the system has taken since the last call of hasMoved(). */
  #writesTaken = 0
  /** Whether writes had to wait at the last call of hasMoved(). */
  #wasStuck = false
  readonly #onWritten = (): void => {
    this.#writesTaken++
  }

  /** @param self the id of this node */
  constructor(socket: Socket, self: number, traffic: Traffic) {
    this.#socket = socket
    this.#self = self
    this.#traffic = traffic
  }

  /** Bytes that wait here and in the socket. */
  get backlogBytes(): number {
    return this.#queuedBytes + (this.#batch?.bytes ?? 0) + this.#socket.writableLength
  }

  /**
   * Whether the other node has taken anything since the last call. Only writes that had to wait
   * prove that: the system's buffers take others even if the other node is gone.
   */
  hasMoved(): boolean {
    const hasMoved = this.#wasStuck && this.#writesTaken > 0
    this.#writesTaken = 0
    this.#wasStuck = this.#socket.writableLength > 0
    return hasMoved
  }

  /** @throws INVALID_REQUEST for a message that does not fit into a frame */
  addMessage(group: number, message: Message): void {
    this.#orderFlush()
    if (this.#batch?.isFull === true) this.#finishBatch()
    try {
      this.#batch ??= this.#newBatch()
      this.#batch.add(group, message)
    } catch (error) {
      if (this.#batch === undefined || this.#batch.isEmpty) throw error
      // The message may fit into a frame of its own.
      this.#finishBatch()
      this.addMessage(group, message)
    }
  }

  addFrame(frame: Uint8Array, request?: Sendable): void {
    this.#orderFlush()
    this.#enqueue({ frame, request, onWritten: this.#onWritten })
  }

  /** Gives all frames to the socket. */
  flush(): void {
    this.#finishBatch()
    const queue = this.#queue
    this.#queue = []
    this.#queuedBytes = 0
    if (this.#socket.destroyed) return
    this.#socket.cork()
    for (const { frame, request, onWritten } of queue) {
      if (request?.isSettled === true) continue
      if (request !== undefined) request.isSent = true
      this.#traffic.framesSent++
      this.#traffic.bytesSent += frame.length
      this.bytesSent += frame.length
      this.#socket.write(frame, onWritten)
    }
    this.#socket.uncork()
  }

  #finishBatch(): void {
    const batch = this.#batch
    this.#batch = undefined
    if (batch === undefined || batch.isEmpty) return
    const onWritten = (): void => {
      this.#onWritten()
      if (batch.bytes <= SPARE_BYTES_MAX) this.#spare = batch
    }
    this.#enqueue({ frame: batch.finish(), request: undefined, onWritten })
  }

  #newBatch(): RaftBatchWriter {
    const spare = this.#spare
    this.#spare = undefined
    spare?.restart()
    return spare ?? new RaftBatchWriter(this.#self)
  }

  #enqueue(outgoing: Outgoing): void {
    this.#queue.push(outgoing)
    this.#queuedBytes += outgoing.frame.length
  }

  /** After the turn's other callbacks, so that their frames are in the same write. */
  #orderFlush(): void {
    if (this.#isFlushOrdered) return
    this.#isFlushOrdered = true
    clock.setImmediate(() => {
      this.#isFlushOrdered = false
      this.flush()
    })
  }
}
