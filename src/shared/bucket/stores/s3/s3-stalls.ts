/** Puts each request of the AWS SDK under a RequestWatch. */
import type { S3Client } from '@aws-sdk/client-s3'
import { PIECE_BYTES, RequestWatch } from '../request-watch.ts'

/** Options of the SDK's send(). It passes them on to the request handler. */
export interface Sending {
  abortSignal?: AbortSignal
  onProgress?: (() => void) | undefined
}

type Handler = S3Client['config']['requestHandler']

/** @param stallMs how long a request may go on without progress */
export function endingStalls(handler: Handler, stallMs: number): Handler {
  const handle = async (request: { body?: unknown }, sending: Sending = {}) => {
    const { abortSignal: signal, onProgress } = sending
    const watch = new RequestWatch(stallMs, { signal, onProgress })
    try {
      const { body } = request
      if (body instanceof Uint8Array && body.length > PIECE_BYTES) request.body = watch.send(body)
      const answer = await handler.handle(request, { abortSignal: watch.signal })
      watch.receive(answer.response.body)
      return answer
    } catch (error) {
      watch.fail()
      throw watch.stall ?? error
    }
  }
  return Object.assign(Object.create(handler) as Handler, { handle })
}
