/** Main's end of one shard worker: its thread, its port, and the rings of ring-link.ts. */

import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { MetastoreError } from '../../codec/errors.ts'
import { Doorbell } from '../../shared/threads/doorbell.ts'
import { type PortMessage, REQUEST } from '../../shared/threads/messages.ts'
import { createRing } from '../../shared/threads/ring.ts'
import type { ShardWorkerData } from '../../shared/threads/worker-data.ts'
import { RingLink } from './ring-link.ts'
import type { StartWorker, WorkerThread } from './worker-thread.ts'

const RING_BYTES = 4 * 1024 * 1024
/** Bytes of requests that may be under way on one worker; past that, OVERLOADED. */
const REQUEST_BYTES_MAX = 64 * 1024 * 1024
const RETRY_AFTER_MS = 50

/** The link adds the rings and the port. */
export type WorkerSettings = Omit<ShardWorkerData, 'requests' | 'responses' | 'port'>

export class WorkerLink extends RingLink {
  /** Until the worker has it. */
  #data: ShardWorkerData | undefined
  readonly #port: MessagePort
  readonly #onFirstCall: (() => void) | undefined
  #thread: WorkerThread | undefined

  /** @param onFirstCall called when the link gets a call and had none */
  constructor(settings: WorkerSettings, onFirstCall?: () => void) {
    const rings = { requests: createRing(RING_BYTES), responses: createRing(RING_BYTES) }
    super(rings, Doorbell.ofWorker(settings.doorbells, settings.worker))
    const { port1, port2 } = new MessageChannel()
    port1.unref()
    this.#port = port1
    this.#onFirstCall = onFirstCall
    this.#data = { ...settings, ...rings, port: port2 }
  }

  /** Starts the worker. Each of its shards must have been posted a memtable. */
  start(startWorker: StartWorker, onFailure: (error: MetastoreError) => void): void {
    this.#thread = startWorker(this.#data as ShardWorkerData, onFailure)
    this.#data = undefined
  }

  protected override onAwaited(isAwaited: boolean): void {
    this.#thread?.keepAwake(isAwaited)
    if (isAwaited) this.#onFirstCall?.()
  }

  /** @throws OVERLOADED when too much is under way */
  admit(): void {
    if (this.requestBytes < REQUEST_BYTES_MAX) return
    throw new MetastoreError(
      'OVERLOADED',
      `${this.requestBytes} bytes of requests wait for their worker`,
      { details: { retryAfterMs: RETRY_AFTER_MS } },
    )
  }

  /** Memory for the worker: it sees that before every request that is sent later. */
  post(message: PortMessage): void {
    this.#port.postMessage(message)
  }

  /** Ends the thread after what was sent; kills it when it does not end. */
  async stop(graceMs: number): Promise<void> {
    this.begin(REQUEST.stop, 0, undefined)
    this.send(undefined)
    this.publish()
    await this.#thread?.ended(graceMs)
    this.#port.close()
  }
}
