/**
 * A model of an idempotent producer in one partition. It has five requests in flight on each
 * connection, and retries as one of the real clients does:
 *
 *   java         moves to another broker at once. It retries only its oldest batch.
 *   librdkafka   waits for all responses before it moves or retries, and then retries all batches.
 *                A success also acknowledges all earlier batches.
 */
import { ERROR } from '../../../src/protocol/errors.ts'
import { batchBytes } from '../../batches.ts'
import { Deliveries } from '../rig/deliveries.ts'

export const SEQUENCES: number = 2 ** 31
const IN_FLIGHT_MAX = 5
const NETWORK_EXCEPTION = 13
const DUPLICATE_SEQUENCE_NUMBER = 46
/** What the model gives a request whose connection has ended. */
export const DISCONNECTED: Response = { errorCode: NETWORK_EXCEPTION, baseOffset: -1 }
/** The errors at which all clients retry, and do nothing else. */
export const RETRIABLE: readonly number[] = [
  ERROR.NOT_LEADER_OR_FOLLOWER,
  ERROR.REQUEST_TIMED_OUT,
  ERROR.NOT_ENOUGH_REPLICAS,
  ERROR.KAFKA_STORAGE_ERROR,
  NETWORK_EXCEPTION,
]

export interface Response {
  readonly errorCode: number
  readonly baseOffset: number
}

type Send = (broker: number, batch: Buffer) => Promise<Response>

interface Batch {
  readonly values: string[]
  readonly timestamp: number
  sequence: number
  state: 'new' | 'in flight' | 'failed'
}

interface Request {
  readonly batch: Batch
  readonly epoch: number
  response?: Response
}

export class ModelProducer {
  readonly deliveries: Deliveries = new Deliveries()
  /** The broker that the metadata names. */
  broker = 1
  /** The broker whose responses do not arrive, until its connection ends. */
  hanging: number | undefined
  epoch = 0
  readonly #style: 'java' | 'librdkafka'
  readonly #id: number
  readonly #send: Send
  #nextSequence: number
  #hasGap = false
  #isDraining = false
  /** The batches without an acknowledgement, oldest first. */
  readonly #pending: Batch[] = []
  /** By broker: the requests in flight, whose responses arrive in this order. */
  readonly #connections = new Map<number, Request[]>([1, 2, 3].map(broker => [broker, []]))

  constructor(style: 'java' | 'librdkafka', id: number, firstSequence: number, send: Send) {
    this.#style = style
    this.#id = id
    this.#nextSequence = firstSequence
    this.#send = send
  }

  add(count: number): void {
    const { sent } = this.deliveries
    const values = Array.from({ length: count }, (_, i) => `${this.#id}-${sent.length + i}`)
    sent.push(...values)
    const sequence = this.#takeSequences(count)
    this.#pending.push({ values, timestamp: Date.now(), sequence, state: 'new' })
  }

  /** Gives up a batch that no broker has got. No batch may be pending. */
  leaveGap(): void {
    this.#takeSequences(2)
    this.#hasGap = true
  }

  /** The broker goes on with the connection's requests, but their responses are lost. */
  disconnect(broker: number): void {
    for (const request of this.#requestsAt(broker)) request.response = DISCONNECTED
    if (broker === this.hanging) this.hanging = undefined
  }

  /** Takes the responses that have arrived, and sends a batch if it may. */
  step(): void {
    for (const [broker, requests] of this.#connections) {
      if (broker === this.hanging) continue
      for (; requests[0]?.response !== undefined; requests.shift()) {
        this.#receive(requests[0], requests[0].response)
      }
    }
    const batch = this.#pending.find(({ state }) => state !== 'in flight')
    if (batch === undefined || !this.#maySend(batch)) return
    batch.state = 'in flight'
    this.#isDraining = false
    const request: Request = { batch, epoch: this.epoch }
    this.#requestsAt(this.broker).push(request)
    const bytes = batchBytes({
      ...{ values: batch.values, timestamps: batch.values.map(() => batch.timestamp) },
      ...{ producerId: this.#id, producerEpoch: this.epoch, baseSequence: batch.sequence },
    })
    this.#send(this.broker, bytes).then(
      response => (request.response ??= response),
      error => (this.deliveries.fatal ??= `produce() has thrown ${error}`),
    )
  }

  #maySend(batch: Batch): boolean {
    const { length } = this.#requestsAt(this.broker)
    if (length === IN_FLIGHT_MAX || this.deliveries.fatal !== undefined) return false
    if (this.#style === 'java') return batch.state === 'new' || batch === this.#pending[0]
    return [...this.#connections.values()].flat().length === (this.#isDraining ? 0 : length)
  }

  #receive({ batch, epoch }: Request, { errorCode, baseOffset }: Response): void {
    if (errorCode === ERROR.NONE || errorCode === DUPLICATE_SEQUENCE_NUMBER) {
      this.#acknowledge(batch, errorCode === ERROR.NONE ? baseOffset : -1)
      return
    }
    batch.state = 'failed'
    this.#isDraining = true
    if (epoch < this.epoch || RETRIABLE.includes(errorCode)) return
    // Without a gap, this error makes real clients stop or write duplicates.
    if (errorCode === ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER && this.#hasGap) this.#beginEpoch()
    else this.deliveries.fatal ??= `error ${errorCode} for ${batch.values}`
  }

  #acknowledge(batch: Batch, baseOffset: number): void {
    const last = this.#pending.indexOf(batch)
    const first = this.#style === 'java' ? last : 0
    for (const done of this.#pending.splice(first, last - first + 1)) {
      const hasOffset = done === batch && baseOffset >= 0
      for (const [i, value] of done.values.entries()) {
        this.deliveries.acknowledged.set(value, hasOffset ? baseOffset + i : -1)
      }
    }
    this.#hasGap = false
  }

  #beginEpoch(): void {
    this.epoch++
    this.#hasGap = false
    this.#nextSequence = 0
    for (const batch of this.#pending) batch.sequence = this.#takeSequences(batch.values.length)
  }

  #takeSequences(count: number): number {
    const first = this.#nextSequence
    this.#nextSequence = (first + count) % SEQUENCES
    return first
  }

  #requestsAt(broker: number): Request[] {
    return this.#connections.get(broker) as Request[]
  }
}
