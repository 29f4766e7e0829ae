/** A listener over the loopback interface whose requests the test answers. */

import { type ClientMemory, clientMemoryOf } from '../../src/network/client-memory.ts'
import { Listener, type ListenerOptions } from '../../src/network/listener.ts'
import type { MemoryBudget } from '../../src/network/memory-budget.ts'
import { newBuffers } from '../support/buffers.ts'
import { Peer, withSizes } from './peer.ts'

/** Numbers of APIs. The connection has rules of its own for the first two. */
export const [PRODUCE, FETCH, METADATA] = [0, 1, 3]
export const MIB: number = 1024 * 1024
/** More than the system takes for a client that does not read. */
export const LARGE: Buffer = withSizes(Buffer.alloc(16 * MIB))

/** Ends with `await using`. */
export interface Server extends AsyncDisposable {
  readonly listener: Listener
  readonly port: number
  readonly memory: ClientMemory
  /** The budgets of Produce requests and of answers. */
  readonly requestMemory: MemoryBudget
  readonly answerMemory: MemoryBudget
  readonly errors: unknown[]
  connect(): Promise<Peer>
}

export interface Limits {
  requestBytes: number
  answerBytes: number
  connectionsMax: number
  frameBytesMax: number
  idleMs: number
  stalledMs: number
}

/** @param requestBytes for Produce requests, and as much for others @param answerBytes likewise */
export function memoryOf(requestBytes: number, answerBytes: number): ClientMemory {
  const shares = { produceBytes: requestBytes, requestBytes, answerBytes }
  return clientMemoryOf(64 * MIB, { ...shares, descriptionBytes: answerBytes }, newBuffers())
}

export async function open(
  serve: ListenerOptions['serve'],
  { requestBytes = MIB, answerBytes = MIB, ...limits }: Partial<Limits> = {},
): Promise<Server> {
  const errors: unknown[] = []
  const memory = memoryOf(requestBytes, answerBytes)
  const listener = new Listener({
    ...{ strangersMax: 10, connectionsMax: 10, frameBytesMax: 1000, ...limits },
    ...{ memory, serve },
    onError(error) {
      errors.push(error)
    },
  })
  const port = await listener.listen({ name: 'test', host: '127.0.0.1', port: 0 })
  return {
    port,
    ...{ listener, memory, requestMemory: memory.produce, answerMemory: memory.answers, errors },
    connect: () => Peer.connect(port),
    [Symbol.asyncDispose]: () => listener.close(),
  }
}

/** The API and the correlation id of a request. */
export function headOf(frame: Buffer): [api: number, id: number] {
  return [frame.readInt16BE(0), frame.readInt32BE(4)]
}

/** Answers a request with its own first bytes. */
export async function echo(frame: Buffer): Promise<readonly Uint8Array[]> {
  return [withSizes(frame.subarray(0, 8))]
}
