/**
 * A peer whose writes block their thread, on a thread of its own: its fastest way that leaves the
 * event loop free. Batches that wait for it together become one, and so share a sync.
 */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Row } from '../support/rows.ts'
import type { Value, Writable } from './key-value-store.ts'

export const ON_THREAD = 'on a thread'

/** The settings of peer-thread.ts. */
export interface ThreadSettings {
  readonly name: string
  readonly directory: string
  readonly isDurable: boolean
}

/** Each gets one answer, in order. `rows` has each key and value behind its length, of one byte. */
export type ThreadRequest = { rows: Uint8Array } | { key: Uint8Array } | 'close'

export async function openOnThread(settings: ThreadSettings): Promise<Writable> {
  // A failure of the thread is left unhandled, and ends the run.
  const thread = new Worker(new URL('./peer-thread.js', import.meta.url), { workerData: settings })
  await once(thread, 'message')
  const waiting: ((answer: Value) => void)[] = []
  thread.on('message', answer => waiting.shift()?.(answer))
  const ask = (request: ThreadRequest, transfer: ArrayBuffer[] = []): Promise<Value> => {
    thread.postMessage(request, transfer)
    return new Promise(resolve => waiting.push(resolve))
  }
  let gathered: Row[][] = []
  let written: Promise<void>
  const send = async (): Promise<void> => {
    // Behind all callers that the last answer has woken.
    await new Promise(resolve => process.nextTick(resolve))
    const rows = packed(gathered.flat())
    gathered = []
    await ask({ rows }, [rows.buffer])
  }
  return {
    gets: () => [{ variant: 'get', later: key => ask({ key: Uint8Array.from(key) }) }],
    putBatch(rows) {
      if (gathered.push(rows) === 1) written = send()
      return written
    },
    async close() {
      await ask('close')
      await thread.terminate()
    },
  }
}

function packed(rows: readonly Row[]): Uint8Array<ArrayBuffer> {
  const length = rows.reduce((all, { key, value }) => all + 2 + key.length + value.length, 0)
  const bytes = new Uint8Array(length)
  let at = 0
  const add = (part: Uint8Array): void => {
    bytes[at] = part.length
    bytes.set(part, at + 1)
    at += 1 + part.length
  }
  for (const { key, value } of rows) {
    add(key)
    add(value)
  }
  return bytes
}
