/**
 * RaftBatchWriter: puts the Raft messages of many groups that go to one member into one frame
 * (docs/inside/formats.md, Raft messages). Each message is
 *
 *   u8 type and flags; varints: group, from (0: the sender), term, logTerm, index, commit,
 *   rejectHint, round, context, number of entries; the entries; in a snapshot message the snapshot
 */
import type { ByteWriter } from '../bytes.ts'
import { invalidRequest } from '../errors.ts'
import {
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FRAME_RAFT,
  finishFrame,
  startFrame,
} from '../net/frame-format.ts'
import { encodeConfState } from './conf-state.ts'
import {
  BATCH_ENTRIES_MAX,
  BATCH_MESSAGES_MAX,
  GROUP_MAX,
  isPassedOn,
  type Message,
  REJECT,
  type Snapshot,
  TRANSFER,
  WIRE_MESSAGE_TYPES,
} from './raft-messages.ts'

/** A batch that reaches one of these is sent, so that its receiver can begin with it. */
const FULL_BYTES = 1_048_576
const FULL_MESSAGES = 4096
const FULL_ENTRIES = 65_536

const CODE_OF: ReadonlyMap<string, number> = new Map(
  WIRE_MESSAGE_TYPES.map((type, position) => [type, position + 1]),
)

export class RaftBatchWriter {
  readonly #self: number
  readonly #writer: ByteWriter
  #messageCount = 0
  #entryCount = 0

  /** @param self the id of the member that sends */
  constructor(self: number, capacityBytes = 1024) {
    this.#self = self
    this.#writer = startFrame(FRAME_RAFT, capacityBytes)
  }

  get isEmpty(): boolean {
    return this.#messageCount === 0
  }

  /** Size of the frame so far. */
  get bytes(): number {
    return this.#writer.length
  }

  get isFull(): boolean {
    return (
      this.bytes >= FULL_BYTES ||
      this.#messageCount >= FULL_MESSAGES ||
      this.#entryCount >= FULL_ENTRIES
    )
  }

  /**
   * Adds a message; payloads are copied.
   * @throws INVALID_REQUEST naming the field that does not fit; the batch is as it was before
   */
  add(group: number, message: Message): void {
    const { length } = this.#writer
    try {
      this.#put(group, message)
    } catch (error) {
      this.#writer.length = length
      throw error
    }
    this.#messageCount++
    this.#entryCount += message.entries.length
  }

  /** @returns the whole frame, valid until restart(); nothing may be added before that */
  finish(): Uint8Array {
    return finishFrame(this.#writer)
  }

  /** Begins the next batch in the same memory. */
  restart(): void {
    this.#writer.length = FRAME_HEADER_BYTES
    this.#writer.u8(FRAME_RAFT)
    this.#messageCount = 0
    this.#entryCount = 0
  }

  #put(group: number, message: Message): void {
    const { type, from, entries } = message
    const code = CODE_OF.get(type)
    if (code === undefined) throw invalidRequest(`type: ${type} does not go to other members`)
    if (from !== this.#self && !isPassedOn(type)) {
      throw invalidRequest(`from of ${type} must be ${this.#self}, not ${from}`)
    }
    if (group > GROUP_MAX) throw invalidRequest(`group must be at most ${GROUP_MAX}, not ${group}`)
    if (this.#messageCount >= BATCH_MESSAGES_MAX) {
      throw invalidRequest(`${type}: a batch has at most ${BATCH_MESSAGES_MAX} messages`)
    }
    if (this.#entryCount + entries.length > BATCH_ENTRIES_MAX) {
      throw invalidRequest(`entries of ${type}: a batch has at most ${BATCH_ENTRIES_MAX}`)
    }
    this.#writer.u8(code | (message.reject ? REJECT : 0) | (message.transfer ? TRANSFER : 0))
    this.#number('group', group)
    this.#number('from', from === this.#self ? 0 : from)
    this.#number('term', message.term)
    this.#number('logTerm', message.logTerm)
    this.#number('index', message.index)
    this.#number('commit', message.commit)
    this.#number('rejectHint', message.rejectHint)
    this.#number('round', message.round)
    this.#number('context', message.context)
    this.#entries(message)
    if (type === 'snapshot') this.#snapshot(message.snapshot)
    const bodyBytes = this.#writer.length - FRAME_HEADER_BYTES
    if (bodyBytes > FRAME_BYTES_MAX) {
      throw invalidRequest(`${type}: a batch of ${bodyBytes} bytes is larger than a frame`)
    }
  }

  /** Entries follow the message's index, and their terms never fall; proposals have neither. */
  #entries({ type, index, logTerm, entries }: Message): void {
    this.#writer.varint(entries.length)
    let term = logTerm
    let position = 0
    for (const entry of entries) {
      position++
      if (type !== 'propose' && entry.index !== index + position) {
        throw invalidRequest(`index of an entry must be ${index + position}, not ${entry.index}`)
      }
      this.#number('rise of the term of an entry', entry.term - term)
      term = entry.term
      const { kind, payload } = entry
      if (!Number.isInteger(kind) || kind < 0 || kind > 255) {
        throw invalidRequest(`kind of an entry must be from 0 to 255, not ${kind}`)
      }
      this.#writer.u8(kind).blob(payload)
    }
  }

  #snapshot(snapshot: Snapshot | undefined): void {
    if (snapshot === undefined) throw invalidRequest('snapshot must not be missing')
    this.#number('index of the snapshot', snapshot.index)
    this.#number('term of the snapshot', snapshot.term)
    this.#writer.blob(encodeConfState(snapshot.configuration)).blob(snapshot.data)
  }

  #number(field: string, value: number): void {
    if (!Number.isSafeInteger(value) || value < 0) {
      throw invalidRequest(`${field} must be a safe integer from 0 on, not ${value}`)
    }
    this.#writer.varint(value)
  }
}
