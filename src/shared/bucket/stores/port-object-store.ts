/**
 * An object store on the main thread, for use on an I/O thread: each call is a message through a
 * port, and serveObjectStore() answers at the other end.
 */
import type { MessagePort } from 'node:worker_threads'
import { MetastoreError } from '../../../codec/errors.ts'
import type {
  AbortedUploads,
  AbortUploadsOptions,
  CallOptions,
  DeleteAnswer,
  GetOptions,
  ListOptions,
  ObjectInfo,
  ObjectPage,
  ObjectStore,
  PutAnswer,
  PutOptions,
} from '../object-store.ts'
import { OVERTAKEN } from '../repeating-store.ts'
import { decodeError, type ObjectStoreRequest, type ObjectStoreResponse } from './store-messages.ts'

interface PendingCall {
  resolve(value: unknown): void
  reject(error: unknown): void
  onProgress: CallOptions['onProgress']
}

/**
 * Calls reject with the store's own errors (name, message and code are kept), with the signal's
 * reason, and with CLOSED when either end was closed. The port keeps the thread alive only while
 * calls are pending.
 */
export class PortObjectStore implements ObjectStore {
  readonly #port: MessagePort
  readonly #pending = new Map<number, PendingCall>()
  #callCount = 0
  #closed = false

  constructor(port: MessagePort) {
    this.#port = port
    port.on('message', (response: ObjectStoreResponse) => this.#settle(response))
    port.on('close', () => this.close())
    // After the listeners, because they call ref().
    port.unref()
  }

  put(key: string, body: Uint8Array, options: PutOptions = {}): Promise<PutAnswer> {
    const copy = new Uint8Array(body)
    return this.#call('put', [key, copy], options, copy.buffer)
  }

  get(key: string, options: GetOptions = {}): Promise<Uint8Array | null> {
    return this.#call('get', [key], options)
  }

  head(key: string, options: CallOptions = {}): Promise<ObjectInfo | null> {
    return this.#call('head', [key], options)
  }

  list(prefix: string, options: ListOptions = {}): Promise<ObjectPage> {
    return this.#call('list', [prefix], options)
  }

  delete(keys: readonly string[], options: CallOptions = {}): Promise<void> {
    return this.#call('delete', [keys], options)
  }

  /** Deletes nothing if the store lacks this method, which a probe then finds. */
  deleteIfMatch(key: string, version: string, options: CallOptions = {}): Promise<DeleteAnswer> {
    return this.#call('deleteIfMatch', [key, version], options)
  }

  abortUploads(prefix: string, options: AbortUploadsOptions): Promise<AbortedUploads> {
    return this.#call('abortUploads', [prefix], options)
  }

  /** Rejects the pending calls with CLOSED. May be repeated. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#port.close()
    for (const id of [...this.#pending.keys()]) this.#take(id)?.reject(closedError())
  }

  async #call<T>(
    method: keyof ObjectStore,
    args: readonly unknown[],
    { signal, onProgress, ...options }: CallOptions,
    body?: ArrayBuffer,
  ): Promise<T> {
    signal?.throwIfAborted()
    if (this.#closed) throw closedError()
    const id = ++this.#callCount
    const stop = () => this.#abort(id, signal?.reason)
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#send({ type: 'call', id, method, args, options }, body)
        this.#add(id, { resolve: resolve as (value: unknown) => void, reject, onProgress })
        signal?.addEventListener('abort', stop)
      })
    } finally {
      signal?.removeEventListener('abort', stop)
    }
  }

  #abort(id: number, reason: unknown): void {
    const pending = this.#take(id)
    if (pending === undefined) return
    this.#send({ type: 'abort', id, isOvertaken: reason === OVERTAKEN })
    pending.reject(reason)
  }

  #settle(response: ObjectStoreResponse): void {
    if (response.type === 'progress') {
      this.#pending.get(response.id)?.onProgress?.()
      return
    }
    const pending = this.#take(response.id)
    if (response.type === 'done') pending?.resolve(response.value)
    else pending?.reject(decodeError(response.error))
  }

  #add(id: number, pending: PendingCall): void {
    if (this.#pending.size === 0) this.#port.ref()
    this.#pending.set(id, pending)
  }

  /** Ends a call; undefined when it was aborted before. */
  #take(id: number): PendingCall | undefined {
    const pending = this.#pending.get(id)
    if (this.#pending.delete(id) && this.#pending.size === 0) this.#port.unref()
    return pending
  }

  #send(request: ObjectStoreRequest, body?: ArrayBuffer): void {
    this.#port.postMessage(request, body === undefined ? [] : [body])
  }
}

function closedError(): MetastoreError {
  return new MetastoreError('CLOSED', 'the object store on the other side of the port is closed')
}
