/**
 * Answers the calls that I/O threads send through a MessagePort (port-object-store.ts) with a store
 * of the main thread: a memory store, or the caller's own.
 */
import type { MessagePort, Transferable } from 'node:worker_threads'
import { isBytes } from '../../../codec/is-bytes.ts'
import type { CallOptions, ObjectStore } from '../object-store.ts'
import { OVERTAKEN } from '../repeating-store.ts'
import {
  encodeError,
  type ObjectStoreCall,
  type ObjectStoreRequest,
  type ObjectStoreResponse,
} from './store-messages.ts'

/**
 * Serves `store` until either end closes; that aborts the calls under way, which fail with CLOSED
 * at the other end. The port does not keep the process running: the thread that waits for an answer
 * does.
 */
export function serveObjectStore(store: ObjectStore, port: MessagePort): { close(): void } {
  const calls = new Map<number, AbortController>()

  function send(response: ObjectStoreResponse, transfer: readonly Transferable[] = []): void {
    port.postMessage(response, transfer)
  }

  async function answer(call: ObjectStoreCall): Promise<void> {
    const abort = new AbortController()
    calls.set(call.id, abort)
    const onProgress = (): void => send({ type: 'progress', id: call.id })
    try {
      const value = await perform(store, call, { signal: abort.signal, onProgress })
      if (isBytes(value)) {
        // A copy, because the store may keep the memory that it has handed out.
        const copy = new Uint8Array(value)
        send({ type: 'done', id: call.id, value: copy }, [copy.buffer])
      } else send({ type: 'done', id: call.id, value })
    } catch (error) {
      send({ type: 'failed', id: call.id, error: encodeError(error) })
    } finally {
      calls.delete(call.id)
    }
  }

  port.on('message', (request: ObjectStoreRequest) => {
    if (request.type !== 'abort') void answer(request)
    else calls.get(request.id)?.abort(request.isOvertaken ? OVERTAKEN : undefined)
  })
  port.on('close', () => {
    for (const abort of calls.values()) abort.abort()
  })
  // Only now: adding a listener for messages refs the port.
  port.unref()
  return { close: () => port.close() }
}

async function perform(
  store: ObjectStore,
  { method, args, options }: ObjectStoreCall,
  own: CallOptions,
): Promise<unknown> {
  const call = store[method] as ((...all: unknown[]) => Promise<unknown>) | undefined
  const value = await call?.call(store, ...args, { ...options, ...own })
  if (method === 'abortUploads') return value ?? { uploads: 0 }
  // A caller's store may pass on what its SDK returns for a delete, which cannot be cloned.
  if (method === 'deleteIfMatch') return value === 'deleted' ? value : 'changed'
  return method === 'delete' ? undefined : value
}
