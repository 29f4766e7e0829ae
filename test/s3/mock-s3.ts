/** A small S3 on loopback, in which a test switches on the ways in which real services differ. */
import { createHash, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type ServerResponse,
} from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { S3Location, S3Options } from '../../src/shared/bucket/s3-options.ts'

// The SDK must find nothing of the machine that runs the tests.
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
Object.assign(process.env, {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
})

export type Operation =
  | 'put'
  | 'get'
  | 'head'
  | 'list'
  | 'delete'
  | 'deleteMany'
  | 'listUploads'
  | 'begin'
  | 'part'
  | 'complete'
  | 'abort'

export interface MockCall {
  readonly operation: Operation
  readonly key: string
  readonly query: URLSearchParams
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

export interface MockAnswer {
  readonly status: number
  readonly headers?: Record<string, string | number>
  readonly body?: string | Buffer
}

export interface Quirks {
  /** An answer in place of the usual one. */
  answer?(call: MockCall): MockAnswer | undefined | Promise<MockAnswer | undefined>
  /** Headers and parameters that the service does not know. */
  ignores?: readonly string[]
  /** Whether If-Match is met; default: it is the ETag with its quotes. */
  matches?(given: string, bareEtag: string): boolean
  listsByAge?: boolean
  omitsLength?: boolean
  /** After such an answer the next request on its connection meets a reset. */
  closesAfter?(status: number): boolean
  /** Is awaited for each chunk of a body, in either direction. */
  link?(bytes: number): Promise<unknown> | undefined
}

export interface MockObject {
  readonly bytes: Buffer
  readonly headers: Record<string, string>
  readonly at: Date
}

const CHUNK_BYTES = 16 * 1024

export function failure(status: number, code: string): MockAnswer {
  return { status, body: `<Error><Code>${code}</Code></Error>` }
}

export class MockS3 {
  quirks: Quirks
  readonly objects: Map<string, MockObject> = new Map()
  readonly uploads: Map<string, { begun: MockCall; parts: Buffer[] }> = new Map()
  readonly calls: MockCall[] = []
  connections = 0
  readonly #givenUp = new WeakSet<Socket>()
  readonly #server = createServer((request, response) => {
    this.#serve(request, response).catch(() => response.destroy())
  })

  private constructor(quirks: Quirks) {
    this.quirks = quirks
    this.#server.on('connection', () => this.connections++)
  }

  static async listen(quirks: Quirks = {}): Promise<MockS3> {
    const mock = new MockS3(quirks)
    await once(mock.#server.listen(0, '127.0.0.1'), 'listening')
    return mock
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  get options(): S3Options {
    const credentials = { accessKeyId: 'dummy', secretAccessKey: 'dummy' }
    return { endpoint: this.endpoint, forcePathStyle: true, credentials }
  }

  get location(): S3Location {
    return { bucket: 'bucket', prefix: '', options: this.options }
  }

  /** By default the server closes a connection that has been idle for 5 s. */
  keepIdleConnections(): void {
    this.#server.keepAliveTimeout = 0
  }

  count(wanted: Operation): number {
    return this.calls.filter(({ operation }) => operation === wanted).length
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections()
    await once(this.#server.close(), 'close')
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method = '', headers, socket } = request
    if (this.#givenUp.has(socket)) return void socket.resetAndDestroy()
    const { pathname, searchParams: query } = new URL(request.url ?? '', 'http://127.0.0.1')
    for (const name of this.quirks.ignores ?? []) {
      delete headers[name]
      query.delete(name)
    }
    const chunks: Buffer[] = []
    for await (const chunk of request) {
      chunks.push(chunk)
      await this.quirks.link?.(chunk.length)
    }
    const key = decodeURIComponent(pathname.split('/').slice(2).join('/'))
    const operation = operationOf(method, query)
    const call = { operation, key, query, headers, body: Buffer.concat(chunks) }
    this.calls.push(call)
    const answer = (await this.quirks.answer?.(call)) ?? this.perform(call)
    if (this.quirks.closesAfter?.(answer.status)) this.#givenUp.add(socket)
    const body = Buffer.from(answer.body ?? '')
    const length = this.quirks.omitsLength ? {} : { 'content-length': body.length }
    response.writeHead(answer.status, { ...length, ...answer.headers })
    for (let at = 0; at < body.length && method !== 'HEAD'; at += CHUNK_BYTES) {
      const chunk = body.subarray(at, at + CHUNK_BYTES)
      response.write(chunk)
      await this.quirks.link?.(chunk.length)
    }
    response.end()
  }

  /** What S3 does with a call. */
  perform(call: MockCall): MockAnswer {
    const { operation, key, query, body } = call
    const uploadId = query.get('uploadId') ?? randomUUID()
    switch (operation) {
      case 'put':
        return this.#store(call, call, body)
      case 'get':
      case 'head':
        return this.#read(call)
      case 'list':
        return this.#list(query)
      case 'delete':
        return this.#unmet(call) ?? this.#delete(key)
      case 'deleteMany':
        for (const [, one] of String(body).matchAll(/<Key>(.*?)<\/Key>/g)) this.objects.delete(one)
        return xml('DeleteResult', '')
      case 'listUploads':
        return xml('ListMultipartUploadsResult', '')
      case 'begin':
        this.uploads.set(uploadId, { begun: call, parts: [] })
        return xml('InitiateMultipartUploadResult', `<UploadId>${uploadId}</UploadId>`)
    }
    const upload = this.uploads.get(uploadId)
    if (upload === undefined) return failure(404, 'NoSuchUpload')
    if (operation === 'part') {
      upload.parts[Number(query.get('partNumber')) - 1] = body
      return { status: 200, headers: { etag: '"part"' } }
    }
    this.uploads.delete(uploadId)
    if (operation === 'abort') return { status: 204 }
    const stored = this.#store(call, upload.begun, Buffer.concat(upload.parts))
    return stored.status === 200
      ? xml('CompleteMultipartUploadResult', '<ETag>"all"</ETag>')
      : stored
  }

  #delete(key: string): MockAnswer {
    this.objects.delete(key)
    return { status: 204 }
  }

  /** The response to a call whose condition is not met. */
  #unmet({ key, headers: conditions }: MockCall): MockAnswer | undefined {
    const { matches = (given, bare) => given === `"${bare}"` } = this.quirks
    const present = this.objects.get(key)?.headers.etag.slice(1, -1)
    const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = conditions
    if (ifMatch !== undefined && present === undefined) return failure(404, 'NoSuchKey')
    if (
      present !== undefined &&
      (ifNoneMatch || (ifMatch !== undefined && !matches(ifMatch, present)))
    ) {
      return failure(412, 'PreconditionFailed')
    }
    return undefined
  }

  #store(call: MockCall, begun: MockCall, bytes: Buffer): MockAnswer {
    const unmet = this.#unmet(call)
    if (unmet !== undefined) return unmet
    const headers: MockObject['headers'] = {
      etag: `"${createHash('md5').update(bytes).digest('hex')}"`,
    }
    for (const [name, value] of Object.entries(begun.headers)) {
      if (name.startsWith('x-amz-meta-')) headers[name] = String(value)
    }
    this.objects.set(call.key, { bytes, headers, at: new Date() })
    return { status: 200 }
  }

  #read({ key, headers: { range } }: MockCall): MockAnswer {
    const object = this.objects.get(key)
    if (object === undefined) return failure(404, 'NoSuchKey')
    const { bytes, at } = object
    const headers = { ...object.headers, 'last-modified': at.toUTCString() }
    if (range === undefined) return { status: 200, headers, body: bytes }
    const [from, to] = range.slice('bytes='.length).split('-')
    const start = Number(from)
    if (start >= bytes.length) return failure(416, 'InvalidRange')
    const body = bytes.subarray(start, to === '' ? undefined : Number(to) + 1)
    const sent = `bytes ${start}-${start + body.length - 1}/${bytes.length}`
    return { status: 206, headers: { ...headers, 'content-range': sent }, body }
  }

  #list(query: URLSearchParams): MockAnswer {
    const [prefix, after] = [query.get('prefix') ?? '', query.get('start-after') ?? '']
    const found = [...this.objects].filter(([key]) => key.startsWith(prefix) && key > after)
    if (!this.quirks.listsByAge) found.sort(([a], [b]) => (a < b ? -1 : 1))
    const page = found.slice(0, Number(query.get('max-keys') ?? 1000))
    const rows = page.map(
      ([key, { bytes, at }]) =>
        `<Contents><Key>${key}</Key><Size>${bytes.length}</Size>` +
        `<LastModified>${at.toISOString()}</LastModified></Contents>`,
    )
    const truncated = `<IsTruncated>${page.length < found.length}</IsTruncated>`
    return xml('ListBucketResult', truncated + rows.join(''))
  }
}

export function xml(name: string, content: string): MockAnswer {
  return { status: 200, body: `<${name}>${content}</${name}>` }
}

function operationOf(method: string, query: URLSearchParams): Operation {
  if (query.has('list-type')) return 'list'
  if (query.has('delete')) return 'deleteMany'
  if (query.has('uploads')) return method === 'GET' ? 'listUploads' : 'begin'
  if (!query.has('uploadId')) return method.toLowerCase() as Operation
  if (method === 'PUT') return 'part'
  return method === 'POST' ? 'complete' : 'abort'
}
