/** The thread of on-thread.ts. */
import { once } from 'node:events'
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads'
import type { Row } from '../support/rows.ts'
import type { ThreadRequest, ThreadSettings } from './on-thread.ts'
import { loadPeer } from './peers.ts'

const { name, directory, isDurable }: ThreadSettings = workerData
const port = parentPort as MessagePort
const store = await loadPeer(name).open(directory, isDurable)

function rowsOf(packed: Uint8Array): Row[] {
  const bytes = Buffer.from(packed.buffer)
  const rows: Row[] = []
  let at = 0
  const next = (): Buffer => {
    const start = at + 1
    at = start + bytes[at]
    return bytes.subarray(start, at)
  }
  while (at < bytes.length) rows.push({ type: 'put', key: next(), value: next() })
  return rows
}

/** @returns all requests that wait, at least one */
async function nextRequests(): Promise<ThreadRequest[]> {
  const requests = [receiveMessageOnPort(port)?.message ?? (await once(port, 'message'))[0]]
  for (let next = receiveMessageOnPort(port); next; next = receiveMessageOnPort(port)) {
    requests.push(next.message)
  }
  return requests
}

async function answerOf(request: ThreadRequest): Promise<unknown> {
  if (request === 'close') return await store.close()
  if ('rows' in request) return undefined
  const [[get], key] = [store.gets(), Buffer.from(request.key)]
  const value = 'now' in get ? get.now(key) : await get.later(key)
  return value && Uint8Array.from(value)
}

port.postMessage('open')
for (;;) {
  const requests = await nextRequests()
  const rows = requests.flatMap(one => (one !== 'close' && 'rows' in one ? rowsOf(one.rows) : []))
  if (rows.length > 0) await store.putBatch(rows)
  for (const request of requests) port.postMessage(await answerOf(request))
}
