/** Reads the body of an answer over HTTP, for the stores of all clouds. */
import { IncomingMessage } from 'node:http'
import type { Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { freeBuffer } from '../../memory/bulk-bytes.ts'
import { GetTarget } from '../../memory/lent-memory.ts'
import type { LentGetOptions } from '../lent-get.ts'

/** Smaller chunks cost more to free than to collect. */
const FREED_BYTES_MIN = 16 * 1024

/**
 * @param body has no other reader
 * @param sizeBytes as the header says; undefined: it does not
 * @throws when the body fails, has another size, or the signal aborts. Nothing is written to `into`
 *   after the abort
 */
export async function readBody(
  body: Readable,
  sizeBytes: number | undefined,
  { into, signal }: LentGetOptions,
): Promise<Uint8Array> {
  if (sizeBytes === undefined) {
    const chunks: Uint8Array[] = []
    await eachChunk(body, signal, chunk => chunks.push(new Uint8Array(chunk)))
    // A small result of concat() lies in Node's pool, which cannot be transferred.
    return new Uint8Array(Buffer.concat(chunks))
  }
  const target = into ?? new GetTarget(new Uint8Array(sizeBytes))
  let filled = 0
  await eachChunk(body, signal, chunk => {
    target.write(chunk, filled)
    filled += chunk.length
  })
  if (filled !== sizeBytes) throw new Error(`the body ended at ${filled} of ${sizeBytes} bytes`)
  return target.filled(sizeBytes)
}

/** @param take must not keep the chunk. If it throws, the body is destroyed */
async function eachChunk(
  body: Readable,
  signal: AbortSignal | undefined,
  take: (chunk: Uint8Array) => void,
): Promise<void> {
  const stop = (): void => void body.destroy()
  const ended = finished(body, { writable: false })
  const isFromNode = body instanceof IncomingMessage
  body.on('data', chunk => {
    if (body.destroyed) return
    try {
      take(chunk)
    } catch (error) {
      body.destroy(error as Error)
    }
    if (isFromNode) freeChunk(chunk)
  })
  if (isFromNode) freeSocketChunks(body)
  signal?.addEventListener('abort', stop)
  if (signal?.aborted) stop()
  try {
    await ended
  } finally {
    signal?.removeEventListener('abort', stop)
  }
}

/**
 * Node allocates each chunk twice: the socket reads it, and the parser copies the body out of it.
 * This listener comes after the parser's, and leaves before the socket serves another request.
 */
function freeSocketChunks(answer: IncomingMessage): void {
  const { socket } = answer
  if (answer.complete || answer.destroyed) return
  socket.on('data', function free(chunk: Uint8Array) {
    if (answer.complete) socket.off('data', free)
    // A chunk of the body that still waits might be a view on this one.
    if (answer.readableLength === 0) freeChunk(chunk)
  })
}

function freeChunk({ buffer, length }: Uint8Array): void {
  if (length >= FREED_BYTES_MIN && length === buffer.byteLength) freeBuffer(buffer as ArrayBuffer)
}
