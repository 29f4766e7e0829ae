/**
 * A calling thread's end of two rings to a shard worker, and its calls under way. Requests of a
 * turn are published together, by one store and one ring of the doorbell; large ones at once.
 */

import { BULK_BYTES_MIN, ByteWriter } from '../../codec/bytes.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import { microtask } from '../../shared/clock.ts'
import type { Doorbell } from '../../shared/threads/doorbell.ts'
import { beginRecord, REQUEST } from '../../shared/threads/messages.ts'
import {
  createRing,
  type RecordHandler,
  RingConsumer,
  RingProducer,
} from '../../shared/threads/ring.ts'
import { type Call, Calls } from './calls.ts'

const RELEASED_RING_BYTES = 1024

export interface Rings {
  readonly requests: SharedArrayBuffer
  readonly responses: SharedArrayBuffer
}

export class RingLink {
  /** Bytes of the calls under way. */
  protected requestBytes = 0
  /** How many responses the worker has sent. */
  answers = 0
  readonly #calls = new Calls()
  #requests: RingProducer
  #responses: RingConsumer
  readonly #doorbell: Doorbell
  /** Encodes one request at a time; borrowed by begin() until send(). */
  readonly #out = new ByteWriter(65_536)
  /** Records that found the ring full, in order; each in the two parts of push(). */
  #waiting: [Uint8Array, Uint8Array | undefined][] = []
  /** Called when #waiting is empty. */
  #onDrained: (() => void)[] = []
  #isPublishPending = false

  /** @param doorbell the worker's */
  constructor({ requests, responses }: Rings, doorbell: Doorbell) {
    this.#requests = new RingProducer(requests)
    this.#responses = new RingConsumer(responses)
    this.#doorbell = doorbell
  }

  /** Called for the first call under way, and after the last. */
  protected onAwaited(_isAwaited: boolean): void {}

  /** Whether the ring is full: callers that send in bulk should wait until drained(). */
  get isBacklogged(): boolean {
    return this.#waiting.length > 0
  }

  /** Resolves when no request waits for the ring. */
  drained(): Promise<void> {
    if (!this.isBacklogged) return Promise.resolve()
    return new Promise(resolve => this.#onDrained.push(resolve))
  }

  /** Calls that wait for the worker's answer. */
  get callCount(): number {
    return this.#calls.count
  }

  get calls(): Pick<Calls, 'all' | 'replace'> {
    return this.#calls
  }

  /** Changes whenever any thread gives the worker something to do. */
  get rings(): number {
    return this.#doorbell.count()
  }

  /** Begins a request; fill it and send() it before anything else. */
  begin(kind: number, shard: number, call: Call | undefined): ByteWriter {
    if (call === undefined) return beginRecord(this.#out, kind, shard, 0)
    if (this.#calls.count === 0) this.onAwaited(true)
    return beginRecord(this.#out, kind, shard, this.#calls.add(call))
  }

  /**
   * Sends what begin() began.
   * @param end the request's last bytes. They must not change until it is answered
   */
  send(call: Call | undefined, end?: Uint8Array): void {
    const rest = end !== undefined && end.length >= BULK_BYTES_MIN ? end : undefined
    if (end !== undefined && rest === undefined) this.#out.raw(end)
    const record = this.#out.view()
    if (call !== undefined) {
      call.requestBytes = record.length + (rest?.length ?? 0)
      this.requestBytes += call.requestBytes
    }
    if (this.#waiting.length > 0 || !this.#requests.push(record, rest)) {
      this.#waiting.push([record.slice(), rest])
    }
    if (this.#requests.isWorthPublishing) this.#handOver()
    if (this.#isPublishPending) return
    this.#isPublishPending = true
    // After everything that this turn's microtasks still send.
    microtask(this.#publishNow)
  }

  readonly #publishNow = (): void => this.publish()

  /** The caller of a read waits no more. The worker answers it, and fetches nothing more for it. */
  cancel(shard: number, { numberOnLink }: Call): void {
    if (numberOnLink === 0) return
    this.begin(REQUEST.cancel, shard, undefined).varint(numberOnLink)
    this.send(undefined)
  }

  /** Hands responses to `handler`. @returns how many there were */
  drain(handler: RecordHandler): number {
    const count = this.#responses.drain(handler)
    this.answers += count
    // The worker may wait for room in its ring, as this thread may in the other.
    const hasMadeRoom = count > 0 && this.#responses.takeMadeRoom()
    if (hasMadeRoom || this.#waiting.length > 0) this.publish()
    return count
  }

  /** Takes out an answered call. */
  take(number: number): Call {
    const call = this.#calls.take(number)
    if (this.#calls.count === 0) this.onAwaited(false)
    this.requestBytes -= call.requestBytes
    return call
  }

  /** Rejects all calls: no more answers will come. */
  fail(reason: MetastoreError): void {
    this.#calls.failAll(reason)
    this.onAwaited(false)
  }

  /** Lets go of the rings. Small ones take their place, which no worker reads or writes. */
  release(): void {
    this.#requests = new RingProducer(createRing(RELEASED_RING_BYTES))
    this.#responses = new RingConsumer(createRing(RELEASED_RING_BYTES))
    this.#waiting = []
  }

  /** Hands the worker everything that was sent. The end of the turn does so as well. */
  publish(): void {
    this.#isPublishPending = false
    let sent = 0
    while (sent < this.#waiting.length && this.#requests.push(...this.#waiting[sent])) sent++
    if (sent > 0) this.#waiting = this.#waiting.slice(sent)
    if (this.#waiting.length === 0 && this.#onDrained.length > 0) {
      for (const tell of this.#onDrained.splice(0)) tell()
    }
    this.#handOver()
  }

  #handOver(): void {
    this.#requests.publish()
    this.#doorbell.ring()
  }
}
