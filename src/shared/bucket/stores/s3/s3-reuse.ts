/**
 * Decides which connections to S3 are not used again. A service may close one without announcing
 * it, and the request that is sent on it meanwhile is lost. A retry alone does not help: an attempt
 * of two requests would lose its second one each time.
 */
import { IncomingMessage } from 'node:http'
import type { S3Client } from '@aws-sdk/client-s3'
import { isReset } from './s3-errors.ts'

type Handler = S3Client['config']['requestHandler']

/** After a reset so many answers end their connections: enough for the retry's requests. */
const ANSWERS_AFTER_RESET = 8

export function droppingDoubtfulConnections(handler: Handler): Handler {
  let doubtfulAnswers = 0
  const handle = async (request: { method: string }, options?: object) => {
    try {
      const answer = await handler.handle(request, options)
      const { statusCode, body } = answer.response
      // MinIO closes after a 412. Any server may, if it answers before it has read the body.
      const isRefusedWrite = statusCode >= 300 && ['PUT', 'POST'].includes(request.method)
      if (isRefusedWrite || doubtfulAnswers > 0) closeAfter(body)
      if (doubtfulAnswers > 0) doubtfulAnswers--
      return answer
    } catch (error) {
      if (isReset(error)) doubtfulAnswers = ANSWERS_AFTER_RESET
      throw error
    }
  }
  return Object.assign(Object.create(handler) as Handler, { handle })
}

/** The agent gets the socket back one tick after the answer's end, and skips a destroyed one. */
function closeAfter(answer: unknown): void {
  if (!(answer instanceof IncomingMessage)) return
  const { socket } = answer
  answer.once('end', () => socket.destroy())
}
