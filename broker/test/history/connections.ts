/** A connection to each broker that is asked, which is made again after a failure. */

import type { ApiName, RequestOf, ResponseOf } from '../../src/protocol/apis.ts'
import { WireClient } from '../support/wire-client.ts'
import type { Caller } from '../topic-calls.ts'
import { entryOf } from './collections.ts'

export class Connections implements Disposable {
  readonly #timeoutMs: number
  /** undefined: the broker could not be reached. */
  readonly #clients = new Map<string, Promise<WireClient | undefined>>()
  #isClosed = false

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  /** Requests to one broker leave in the order of the calls. @returns undefined: no answer */
  async ask<N extends ApiName>(
    address: string,
    api: N,
    version: number,
    request: RequestOf<N>,
  ): Promise<ResponseOf<N> | undefined> {
    if (this.#isClosed) return undefined
    // Brokers are down and connections are cut on purpose: the caller needs no reason.
    const noAnswer = (): undefined => undefined
    const connecting = entryOf(this.#clients, address, () =>
      WireClient.connect(address).catch(noAnswer),
    )
    const client = await connecting
    const timer = setTimeout(() => client?.close(), this.#timeoutMs)
    const answer = await client?.call(api, version, request).catch(noAnswer)
    clearTimeout(timer)
    const isBroken = answer === undefined && this.#clients.get(address) === connecting
    if (isBroken) this.#clients.delete(address)
    return answer
  }

  /** Its calls reject when they get no answer. */
  callerOf(address: string): Caller {
    return {
      call: async (...request) =>
        (await this.ask(address, ...request)) ?? Promise.reject(new Error('no answer')),
    }
  }

  [Symbol.dispose](): void {
    this.#isClosed = true
    for (const connecting of this.#clients.values()) void connecting.then(one => one?.close())
  }
}
