/** A consumer with one connection, which reads its partitions with a fetch session or without. */

import { offsetAfter } from '../../src/log/producers/stored-batches.ts'
import { APIS, type RequestOf, type ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import { complete, type Sketch } from '../../src/protocol/sketch.ts'
import type { Login } from '../support/login.ts'
import { SessionState } from '../support/session-state.ts'
import { WireClient } from '../support/wire-client.ts'

type Request = RequestOf<'Fetch'>
export type Response = ResponseOf<'Fetch'>
export type Outcome = Response['responses'][number]['partitions'][number]

const MIB = 1024 * 1024

export class Consumer implements Disposable {
  readonly session = new SessionState()
  readonly client: WireClient
  /** By topic and partition: the next offset. From version 13 on, a topic's name is its id. */
  readonly positions = new Map<string, Map<number, number>>()
  version = 12
  /** The last response as the broker has sent it. */
  sent!: Response

  private constructor(client: WireClient) {
    this.client = client
  }

  static async connect(address: string, login?: Login): Promise<Consumer> {
    return new Consumer(await WireClient.connect(address, login))
  }

  /** Assigns the first partitions of a topic, each from offset 0. */
  assign(topic: string, count: number): this {
    this.positions.set(topic, new Map(Array.from({ length: count }, (_, i) => [i, 0])))
    return this
  }

  requestOf(limits: Sketch<Request> = {}): Request {
    const hasIds = this.version >= 13
    const topics = Array.from(this.positions, ([name, offsets]) => ({
      topic: hasIds ? '' : name,
      topicId: hasIds ? name : NO_UUID,
      partitions: Array.from(offsets, ([partition, fetchOffset]) => {
        return { partition, fetchOffset, partitionMaxBytes: MIB }
      }),
    }))
    return complete<Request>(APIS.Fetch.request.fields, { maxBytes: 50 * MIB, topics, ...limits })
  }

  /** Sends a request as it is, and moves no position. */
  send(limits: Sketch<Request> = {}): Promise<Response> {
    return this.client.call('Fetch', this.version, this.requestOf(limits))
  }

  /** One fetch in the session. It moves the positions. @returns the outcome of each partition */
  async poll(limits: Sketch<Request> = {}): Promise<Map<string, Outcome>> {
    const response = await this.session.fetch(this.requestOf(limits), async request => {
      this.sent = await this.client.call('Fetch', this.version, request)
      return this.sent
    })
    return this.take(response as Response)
  }

  /** Moves the positions behind the records. @returns the outcomes by `topic-partition` */
  take(response: Response): Map<string, Outcome> {
    for (const { topic, topicId, partitions } of response.responses) {
      for (const { partitionIndex, records, errorCode } of partitions) {
        const bytes = Buffer.concat(records)
        if (errorCode !== ERROR.NONE || bytes.length === 0) continue
        this.positions.get(topic || topicId)?.set(partitionIndex, offsetAfter(bytes))
      }
    }
    return outcomesOf(response)
  }

  /** Polls until the broker names no partition, so that all are quiet. */
  async settle(limits: Sketch<Request> = {}): Promise<void> {
    do await this.poll(limits)
    while (this.sent.responses.length > 0)
  }

  /** The partitions that the broker has named in its last response. */
  get named(): string[] {
    return [...outcomesOf(this.sent).keys()]
  }

  [Symbol.dispose](): void {
    this.client.close()
  }
}

export function outcomesOf({ responses }: Response): Map<string, Outcome> {
  return new Map(
    responses.flatMap(({ topic, topicId, partitions }) =>
      partitions.map(one => [`${topic || topicId}-${one.partitionIndex}`, one] as const),
    ),
  )
}

export function bytesOf({ records }: Outcome): number {
  return records.reduce((sum, { length }) => sum + length, 0)
}
