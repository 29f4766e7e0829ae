/** Multipart uploads: sends large bodies in parts. */
import type { PutObjectCommandInput, S3Client } from '@aws-sdk/client-s3'
import { withRetry } from '../../retry.ts'
import type { S3Connection } from './s3-connection.ts'
import { type S3Place, s3Error } from './s3-errors.ts'
import type { Sending } from './s3-stalls.ts'

/** Larger bodies are sent in parts. */
export const SINGLE_PUT_BYTES_MAX: number = 16 * 1024 * 1024
const PART_BYTES = 8 * 1024 * 1024
const PARTS_AT_ONCE = 4
/** A part is retried by itself: to send all parts again would cost much more. */
const PART_ATTEMPTS_MAX = 3

/**
 * Puts the body. The service checks `IfNoneMatch` when all parts are there. After a failure or an
 * abort, the upload is aborted in the bucket, so that nobody pays for its parts; the promise
 * rejects only then.
 */
export async function uploadInParts(
  connection: S3Connection,
  input: PutObjectCommandInput,
  place: S3Place,
  { abortSignal: signal, onProgress }: Sending,
): Promise<{ Expiration?: string | undefined }> {
  const parts = new AbortController()
  const stop = (): void => parts.abort(signal?.reason)
  signal?.addEventListener('abort', stop)
  // The abort may have come while the SDK was loaded.
  if (signal?.aborted) stop()
  try {
    return await new connection.Upload({
      client: clientOfParts(connection, place, parts, onProgress),
      params: input,
      partSize: PART_BYTES,
      queueSize: PARTS_AT_ONCE,
    }).done()
  } finally {
    signal?.removeEventListener('abort', stop)
  }
}

/**
 * A client for Upload that retries parts, and stops all of them after an abort or when one has
 * failed; Upload itself does neither. The requests that begin and abort the upload always finish,
 * so that no parts are left behind.
 */
function clientOfParts(
  { client, sdk }: S3Connection,
  place: S3Place,
  parts: AbortController,
  onProgress: Sending['onProgress'],
): S3Client {
  const sendPart = async (command: InstanceType<typeof sdk.UploadPartCommand>) => {
    const options = {
      deadlineMs: Number.POSITIVE_INFINITY,
      attemptsMax: PART_ATTEMPTS_MAX,
      signal: parts.signal,
    }
    try {
      return await withRetry(options, async abortSignal => {
        try {
          const sending: Sending = { abortSignal, onProgress }
          return await client.send(command, sending)
        } catch (error) {
          throw s3Error(error, { ...place, what: 'upload of a part' })
        }
      })
    } catch (error) {
      parts.abort(error)
      throw error
    }
  }
  const complete = async (command: InstanceType<typeof sdk.CompleteMultipartUploadCommand>) => {
    const sending: Sending = { abortSignal: parts.signal, onProgress }
    const answer = await client.send(command, sending)
    // This request can fail with status 200, and the SDK does not notice every form of that.
    if (!answer.ETag) throw new Error('the response to CompleteMultipartUpload has no ETag')
    return answer
  }
  const send = (command: object): Promise<unknown> => {
    if (command instanceof sdk.UploadPartCommand) return sendPart(command)
    if (command instanceof sdk.CompleteMultipartUploadCommand) return complete(command)
    return client.send(command as Parameters<S3Client['send']>[0])
  }
  return Object.assign(Object.create(client) as S3Client, { send })
}
