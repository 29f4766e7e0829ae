/**
 * Brings credentials from the thread of a caller's provider to the I/O threads, which cannot call
 * it. The channel's name is random, and only the I/O threads of one pool learn it. Every thread
 * that is asking hears every answer, so an answer names its question.
 */
import { randomUUID } from 'node:crypto'
import { BroadcastChannel } from 'node:worker_threads'
import type { S3Credentials, S3CredentialsProvider } from '../../s3-options.ts'

interface Question {
  readonly id: string
  /** The credentials that S3 has refused. Another thread may have had them renewed already. */
  readonly refused: S3Credentials | undefined
}

type Answer = { readonly to: string } & (
  | { readonly credentials: S3Credentials }
  | { readonly error: { name: string; message: string } }
)

/** Answers the questions of providerAt() until close(). It keeps no process alive. */
export class CredentialsChannel {
  readonly name: string = `waymark.credentials.${randomUUID()}`
  readonly #channel = new BroadcastChannel(this.name)
  #isClosed = false

  constructor(provide: (refused?: S3Credentials) => Promise<S3Credentials>) {
    this.#channel.unref()
    onMessage<Question>(this.#channel, ({ id: to, refused }) => {
      provide(refused).then(
        credentials => this.#send({ to, credentials }),
        ({ name, message }: Error) => this.#send({ to, error: { name, message } }),
      )
    })
  }

  close(): void {
    if (!this.#isClosed) this.#channel.close()
    this.#isClosed = true
  }

  #send(answer: Answer): void {
    if (!this.#isClosed) this.#channel.postMessage(answer)
  }
}

/** The provider for the AWS SDK of an I/O thread. The SDK asks it only when a renewal is near. */
export function providerAt(name: string): S3CredentialsProvider {
  let last: S3Credentials | undefined
  return async options => {
    last = await ask(name, { id: randomUUID(), refused: options?.forceRefresh ? last : undefined })
    return last
  }
}

function ask(name: string, question: Question): Promise<S3Credentials> {
  return new Promise((resolve, reject) => {
    const channel = new BroadcastChannel(name)
    onMessage<Answer>(channel, answer => {
      if (answer.to !== question.id) return
      channel.close()
      if ('credentials' in answer) resolve(answer.credentials)
      else reject(Object.assign(new Error(), answer.error))
    })
    channel.postMessage(question)
  })
}

function onMessage<T>(channel: BroadcastChannel, take: (message: T) => void): void {
  channel.onmessage = event => take((event as { data: T }).data)
}
