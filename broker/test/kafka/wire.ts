/** Sends requests to a broker, each on a connection that is free. Absent fields have defaults. */
import { setTimeout as sleep } from 'node:timers/promises'
import { APIS, type ApiName, type RequestOf, type ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import type { Fields, Message } from '../../src/protocol/schema.ts'
import { Peer } from '../network/peer.ts'
import { decode, encode } from '../protocol/contents.ts'

const CLIENT_ID = 'judge'
const UNTIL_MS_MAX = 60_000

type Sparse<T> = T extends Uint8Array
  ? T
  : T extends readonly (infer E)[]
    ? readonly Sparse<E>[]
    : T extends object
      ? { readonly [K in keyof T]?: Sparse<T[K]> }
      : T

/** A request with the fields that matter. */
export type Request<N extends ApiName> = Sparse<RequestOf<N>>

/** 'no answer': as Produce with acks 0 wants it. 'waiting': there is no answer yet. */
export type Outcome<N extends ApiName = ApiName> =
  | ResponseOf<N>
  | 'closed'
  | 'no answer'
  | 'waiting'

export interface Sent<N extends ApiName = ApiName> {
  outcome: Outcome<N>
  /** Resolves when the outcome is not 'waiting' any more. */
  readonly done: Promise<void>
}

const PING = frameOf('ApiVersions', 0, {})

export class Wire implements Disposable {
  readonly address: string
  /** The outcome of the request that has ended last. */
  last: Outcome = 'waiting'
  readonly #peers = new Set<Peer>()
  readonly #free: Peer[] = []

  /** @param address on 127.0.0.1 */
  constructor(address: string) {
    this.address = address
  }

  get port(): number {
    return Number(this.address.split(':')[1])
  }

  /** Resolves when the request has left. @param isCutOff it lacks its last byte */
  async send<N extends ApiName>(
    api: N,
    version: number,
    request: Request<N>,
    isCutOff = false,
  ): Promise<Sent<N>> {
    const peer = this.#free.pop() ?? (await this.#connect())
    const frame = frameOf(api, version, request).subarray(0, isCutOff ? -1 : undefined)
    // The answer to the ping shows that the request was carried out.
    const isSilent = 'acks' in request && request.acks === 0
    peer.send(frame, ...(isSilent ? [PING] : []))
    const onAnswer = (answer: Buffer): void => {
      sent.outcome = isSilent ? 'no answer' : answerOf(api, version, answer)
      this.last = sent.outcome
      this.#free.push(peer)
    }
    const onClose = (): void => {
      sent.outcome = 'closed'
      this.#peers.delete(peer)
    }
    const sent: Sent<N> = { outcome: 'waiting', done: peer.read().then(onAnswer, onClose) }
    return sent
  }

  /** @throws Error when there is no answer */
  async ask<N extends ApiName>(
    api: N,
    version: number,
    request: Request<N>,
  ): Promise<ResponseOf<N>> {
    const sent = await this.send(api, version, request)
    await sent.done
    if (typeof sent.outcome === 'string') throw new Error(`${api} ${version}: ${sent.outcome}`)
    return sent.outcome
  }

  /** Asks again and again. @throws Error with the last answer, after a minute */
  async until<N extends ApiName>(
    api: N,
    version: number,
    request: Request<N>,
    isReached: (answer: ResponseOf<N>) => boolean,
  ): Promise<void> {
    const deadline = performance.now() + UNTIL_MS_MAX
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, 100)) {
      const answer = await this.ask(api, version, request)
      if (isReached(answer)) return
      if (performance.now() > deadline) {
        throw new Error(`${this.address} still answers ${api} with ${JSON.stringify(answer)}`)
      }
      await sleep(pauseMs)
    }
  }

  /** After the ping, the broker reads this connection as soon as it reads the others. */
  async #connect(): Promise<Peer> {
    const peer = await Peer.connect(this.port)
    this.#peers.add(peer)
    peer.send(PING)
    await peer.read()
    return peer
  }

  /** Ends the connections. Later requests get new ones. */
  [Symbol.dispose](): void {
    for (const peer of this.#peers) peer[Symbol.dispose]()
    this.#peers.clear()
    this.#free.length = 0
  }
}

function frameOf(api: ApiName, version: number, request: object): Buffer {
  const message = APIS[api].request as unknown as Message<unknown>
  const head = Buffer.alloc(10 + CLIENT_ID.length + (message.isFlexible(version) ? 1 : 0))
  head.writeInt16BE(message.api, 0)
  head.writeInt16BE(version, 2)
  head.writeInt16BE(CLIENT_ID.length, 8)
  head.write(CLIENT_ID, 10)
  const content = withDefaults(message.fields, request)
  return Buffer.concat([head, encode({ api, kind: 'request', version, message }, content)])
}

function withDefaults(fields: Fields, given: object): object {
  const entries = Object.entries(fields).map(([name, { absent, fields: inner }]) => {
    const value = name in given ? given[name as keyof object] : absent
    const isStructs = inner !== undefined && Array.isArray(value)
    return [name, isStructs ? value.map(item => withDefaults(inner, item)) : value]
  })
  return Object.fromEntries(entries)
}

/** @throws Error when bytes are missing or left */
function answerOf<N extends ApiName>(api: N, asked: number, frame: Buffer): ResponseOf<N> {
  const message = APIS[api].response as unknown as Message<unknown>
  const isRefused = api === 'ApiVersions' && frame.readInt16BE(4) === ERROR.UNSUPPORTED_VERSION
  const version = isRefused ? 0 : asked
  const body = frame.subarray(message.isFlexible(version) && api !== 'ApiVersions' ? 5 : 4)
  return decode({ api, kind: 'response', version, message }, body) as ResponseOf<N>
}
