/**
 * Requests and answers over one connection, in both directions. A request that this node sends ends
 * once: with its answer, at its deadline, or with the connection. Its error tells whether the other
 * node may have received it.
 */
import { MetastoreError } from '../../codec/errors.ts'
import {
  encodeRequest,
  encodeResponse,
  FIRST_HELD_KIND,
  FIRST_SEPARATE_KIND,
  type RequestFrame,
  type ResponseFrame,
} from '../../codec/net/request-format.ts'
import type { NetContext } from './context.ts'
import type { Outbox, Sendable } from './outbox.ts'

export type OnPart = (part: Uint8Array) => void

/** Requests without an answer, and the bytes of their payloads. */
interface Load {
  count: number
  bytes: number
}

/** The requests of one direction. */
class Loads {
  readonly #usual: Load = { count: 0, bytes: 0 }
  readonly #separate: Load = { count: 0, bytes: 0 }
  readonly #held: Load = { count: 0, bytes: 0 }

  of(kind: number): Load {
    if (kind >= FIRST_HELD_KIND) return this.#held
    return kind < FIRST_SEPARATE_KIND ? this.#usual : this.#separate
  }

  /** @param change 1 for a new request, -1 for one that has ended */
  count(kind: number, payloadBytes: number, change: number): void {
    const load = this.of(kind)
    load.count += change
    load.bytes += change * payloadBytes
  }
}

interface SentRequest extends Sendable {
  /** For error messages, like "request 1 to node 2". */
  readonly name: string
  readonly onPart: OnPart | undefined
  settle(outcome: Uint8Array | MetastoreError): void
}

export class Requests {
  readonly #peer: number
  readonly #context: NetContext
  readonly #outbox: Outbox
  /** Requests of this node that wait for their answers, by id. */
  readonly #sent = new Map<number, SentRequest>()
  readonly #sentLoads = new Loads()
  #nextId = 1
  /** Requests of the other node that were not answered. */
  readonly #receivedLoads = new Loads()
  #isEnded = false

  constructor(peer: number, context: NetContext, outbox: Outbox) {
    this.#peer = peer
    this.#context = context
    this.#outbox = outbox
  }

  /** Rejects as Transport.request() says. */
  send(kind: number, payload: Uint8Array, timeoutMs: number, onPart?: OnPart): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      this.expectRoom(payload.length, kind)
      const id = this.#nextId++
      const wholeMs = Math.max(0, Math.ceil(timeoutMs))
      const frame = encodeRequest({ id, kind, timeoutMs: wholeMs, payload })
      const request: SentRequest = {
        name: `request ${kind} to node ${this.#peer}`,
        isSent: false,
        isSettled: false,
        onPart,
        settle: outcome => {
          request.isSettled = true
          this.#sent.delete(id)
          this.#sentLoads.count(kind, payload.length, -1)
          cancelTimeout()
          if (outcome instanceof MetastoreError) reject(outcome)
          else resolve(outcome)
        },
      }
      const cancelTimeout = this.#context.clock.after(timeoutMs, () => {
        fail(request, `got no response within ${timeoutMs} ms`)
      })
      this.#sent.set(id, request)
      this.#sentLoads.count(kind, payload.length, 1)
      this.#outbox.addFrame(frame, request)
    })
  }

  hasRoom(kind: number, payloadBytes: number): boolean {
    return this.#whyFull(this.#sentLoads.of(kind), payloadBytes) === undefined
  }

  /** @throws OVERLOADED if send() would refuse a payload of this length */
  expectRoom(payloadBytes: number, kind = 0): void {
    const why = this.#whyFull(this.#sentLoads.of(kind), payloadBytes)
    if (why !== undefined) throw overloaded(`node ${this.#peer}: ${why}`)
  }

  /** An answer has come. If its request has ended already, the answer is ignored. */
  answer({ id, answer, isPart }: ResponseFrame): void {
    const request = this.#sent.get(id)
    if (isPart) request?.onPart?.(answer as Uint8Array)
    else request?.settle(answer)
  }

  /** The other node has sent a request. */
  receive({ id, kind, timeoutMs, payload }: RequestFrame): void {
    const why = this.#whyFull(this.#receivedLoads.of(kind), payload.length)
    if (why !== undefined) {
      this.#outbox.addFrame(encodeResponse({ id, answer: overloaded(why) }))
      return
    }
    this.#receivedLoads.count(kind, payload.length, 1)
    let isAnswered = false
    const respond = (answer: Uint8Array | MetastoreError): void => {
      if (isAnswered || this.#isEnded) return
      const frame = encodeResponse({ id, answer })
      isAnswered = true
      this.#receivedLoads.count(kind, payload.length, -1)
      this.#outbox.addFrame(frame)
    }
    const respondInPart = (answer: Uint8Array): void => {
      if (isAnswered || this.#isEnded) return
      this.#outbox.addFrame(encodeResponse({ id, answer, isPart: true }))
    }
    const peer = this.#peer
    this.#context.handlers.onRequest({ peer, kind, payload, timeoutMs, respond, respondInPart })
  }

  /** Why there is no room for one more request beside `count` others; undefined: there is. */
  #whyFull({ count, bytes }: Load, payloadBytes: number): string | undefined {
    const { requestsMax, requestBytesMax, backlogBytesMax } = this.#context.limits
    const { backlogBytes } = this.#outbox
    if (count >= requestsMax) return `${count} requests await a response`
    if (count > 0 && bytes + payloadBytes > requestBytesMax) {
      return `${bytes} bytes of requests await a response`
    }
    return backlogBytes >= backlogBytesMax
      ? `${backlogBytes} bytes wait for the peer to read them`
      : undefined
  }

  /** The transport closes: requests of this node fail with CLOSED. */
  close(): void {
    for (const request of [...this.#sent.values()]) {
      request.settle(new MetastoreError('CLOSED', `${request.name}: the transport was closed`))
    }
  }

  /** The connection has ended. */
  end(): void {
    this.#isEnded = true
    for (const request of [...this.#sent.values()]) {
      fail(request, 'got no response before the connection ended')
    }
  }
}

function fail({ name, isSent, settle }: SentRequest, why: string): void {
  const error = isSent
    ? new MetastoreError('INDETERMINATE', `${name} was sent and ${why}`)
    : notSent(`${name} was not sent, and ${why}`)
  settle(error)
}

function overloaded(message: string): MetastoreError {
  return new MetastoreError('OVERLOADED', message, { details: { retryAfterMs: 50 } })
}

/** The other node has not received the request. */
export function notSent(message: string): MetastoreError {
  return new MetastoreError('UNAVAILABLE', message, { details: { isSent: false } })
}
