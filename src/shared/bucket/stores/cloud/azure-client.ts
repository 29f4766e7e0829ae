/** The requests to Azure Blob Storage, through `@azure/storage-blob`. Objects are block blobs. */
import { createHash } from 'node:crypto'
import type { Readable } from 'node:stream'
import type { TokenCredentialOptions } from '@azure/identity'
import type { BlockBlobUploadOptions, ContainerClient } from '@azure/storage-blob'
import { invalidRequest } from '../../../../codec/errors.ts'
import type { AzureOptions } from '../../cloud-options.ts'
import type { DeleteAnswer, ObjectInfo, PutAnswer, PutOptions } from '../../object-store.ts'
import type { RequestWatch } from '../request-watch.ts'
import { azureAccount } from './azure-account.ts'
import {
  type ByteRange,
  type CloudClient,
  type Download,
  type ListedPage,
  type ListQuery,
  loadPeer,
  ServiceError,
  UnsureAnswer,
} from './cloud-client.ts'
import { cloudAgentFor } from './proxy-agent.ts'

interface RestError extends Error {
  statusCode?: number
  response?: { headers: { get(name: string): string | undefined }; bodyAsText?: string | null }
}

type Metadata = Readonly<Record<string, string>>

/** The caller retries (retry.ts): it knows the deadline. */
const PIPELINE = { retryOptions: { maxTries: 1 } }
/** Only the listings of an account with a hierarchical namespace have this element. */
const HIERARCHICAL = /<ResourceType>(file|directory)</
const MESSAGE_LENGTH_MAX = 500
const NAMED_DATE = /(start|expiry|current)( time)? \[\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT]/gi
/** Conflicts that last, although their status is 409. */
const LASTING = /^(BlobImmutable|BlobArchived|ContainerDisabled|SnapshotsPresent|Lease)/

/** Requests for tokens need name lookups too. Those with TLS settings keep their agent. */
const WITH_SHARED_AGENTS: TokenCredentialOptions = {
  additionalPolicies: [
    {
      position: 'perCall',
      policy: {
        name: 'waymarkAgents',
        async sendRequest(request, next) {
          const agent = request.tlsSettings ? undefined : await cloudAgentFor(request.url)
          if (agent !== undefined) request.agent ??= agent
          return await next(request)
        },
      },
    },
  ],
}

export async function connectAzure(container: string, options: AzureOptions): Promise<CloudClient> {
  const make = await containerMaker(container, options)
  const direct = make(PIPELINE)
  // Only the SDK knows the URL of a connection string. It passes the agent on to its pipeline.
  const agent = await cloudAgentFor(direct.url)
  return new AzureClient(agent === undefined ? direct : make(Object.assign({ agent }, PIPELINE)))
}

async function containerMaker(
  container: string,
  options: AzureOptions,
): Promise<(pipeline: typeof PIPELINE) => ContainerClient> {
  const { ContainerClient, StorageSharedKeyCredential } = await loadPeer(
    '@azure/storage-blob',
    'a bucket of azblob://',
    () => import('@azure/storage-blob'),
  )
  const found = azureAccount(options, process.env)
  if ('connectionString' in found) {
    return pipeline => {
      try {
        return new ContainerClient(found.connectionString, container, pipeline)
      } catch {
        // The SDK's message may have a piece of the string, and so of the secret.
        throw invalidRequest(
          "Azure's connection string is not valid; copy all of it from the account's access keys",
        )
      }
    }
  }
  const url = `${found.url}/${container}`
  if ('accountKey' in found) {
    const key = new StorageSharedKeyCredential(found.account, found.accountKey)
    return pipeline => new ContainerClient(url, key, pipeline)
  }
  if (found.sasToken !== undefined) {
    return pipeline => new ContainerClient(`${url}?${found.sasToken}`, undefined, pipeline)
  }
  if (url.startsWith('http:')) {
    throw invalidRequest('azure.endpoint is plain http, which needs accountKey or sasToken')
  }
  const { DefaultAzureCredential } = await loadPeer(
    '@azure/identity',
    'a bucket of azblob:// without a key or a signature',
    () => import('@azure/identity'),
  )
  const credential = new DefaultAzureCredential(WITH_SHARED_AGENTS)
  return pipeline => new ContainerClient(url, credential, pipeline)
}

class AzureClient implements CloudClient {
  readonly #container: ContainerClient

  constructor(container: ContainerClient) {
    this.#container = container
  }

  async put(
    key: string,
    body: Uint8Array,
    { ifNoneMatch, ifMatch, metadata = {} }: PutOptions,
    watch: RequestWatch,
  ): Promise<PutAnswer> {
    if (matchesAny(ifMatch)) return 'changed'
    // The SDK sends the checksum, but its type of the options lacks it.
    const options: BlockBlobUploadOptions & { transactionalContentMD5: Uint8Array } = {
      conditions: ifNoneMatch ? { ifNoneMatch: '*' } : ifMatch === undefined ? {} : { ifMatch },
      metadata: toAzure(metadata),
      transactionalContentMD5: createHash('md5').update(body).digest(),
      abortSignal: watch.signal,
    }
    try {
      const blob = this.#container.getBlockBlobClient(key)
      await blob.upload(() => watch.send(body), body.length, options)
      return 'created'
    } catch (thrown) {
      const error = failureOf(thrown)
      if (ifNoneMatch && ['BlobAlreadyExists', 'ConditionNotMet'].includes(error.name)) {
        return 'exists'
      }
      if (ifMatch !== undefined && ['BlobNotFound', 'ConditionNotMet'].includes(error.name)) {
        return 'changed'
      }
      throw error
    }
  }

  async get(
    key: string,
    { offset, length }: ByteRange,
    watch: RequestWatch,
  ): Promise<Download | 'empty' | null> {
    try {
      const options = { abortSignal: watch.signal, maxRetryRequests: 0 }
      const answer = await this.#container.getBlobClient(key).download(offset, length, options)
      const { readableStreamBody, contentLength: sizeBytes, contentRange } = answer
      return { body: readableStreamBody as Readable, sizeBytes, contentRange }
    } catch (thrown) {
      const error = failureOf(thrown)
      return /^Invalid(Page)?Range$/.test(error.name) ? 'empty' : nullIfAbsent(error)
    }
  }

  async head(key: string, watch: RequestWatch): Promise<ObjectInfo | null> {
    const blob = this.#container.getBlobClient(key)
    const found = await blob.getProperties({ abortSignal: watch.signal }).catch(nullIfAbsent)
    if (found === null) return null
    if (found.etag === undefined) throw new Error('the response has no ETag')
    return {
      sizeBytes: found.contentLength ?? 0,
      modifiedAt: found.lastModified?.getTime() ?? 0,
      metadata: fromAzure(found.metadata ?? {}),
      version: found.etag,
    }
  }

  async list({ prefix, from, limit, token }: ListQuery, watch: RequestWatch): Promise<ListedPage> {
    const start = from === undefined ? {} : { startFrom: from }
    const pages = this.#container
      .listBlobsFlat({ prefix, abortSignal: watch.signal, ...start })
      .byPage({ maxPageSize: limit, ...(token !== undefined && { continuationToken: token }) })
    try {
      for await (const { segment, continuationToken, containerName, _response } of pages) {
        // The page of a proxy must not pass for an empty container.
        if (containerName === undefined) break
        if (HIERARCHICAL.test(_response.bodyAsText)) throw hierarchicalAccount()
        const objects = segment.blobItems.map(({ name, properties }) => ({
          key: name,
          sizeBytes: properties.contentLength ?? 0,
          modifiedAt: properties.lastModified.getTime(),
        }))
        return { objects, token: continuationToken || undefined }
      }
    } catch (error) {
      throw failureOf(error)
    }
    throw new Error('the response is not a listing')
  }

  async delete(key: string, watch: RequestWatch, ifMatch?: string): Promise<DeleteAnswer> {
    if (matchesAny(ifMatch)) return 'changed'
    const conditions = ifMatch === undefined ? {} : { ifMatch }
    try {
      await this.#container.getBlobClient(key).delete({ conditions, abortSignal: watch.signal })
      return 'deleted'
    } catch (thrown) {
      const error = failureOf(thrown)
      if (error.name === 'BlobNotFound') return 'changed'
      if (ifMatch !== undefined && error.name === 'ConditionNotMet') return 'changed'
      throw error
    }
  }
}

/** No object has such a version, but as a condition it would match every one. */
function matchesAny(ifMatch: string | undefined): boolean {
  return ifMatch === '' || ifMatch === '*'
}

function hierarchicalAccount(): Error {
  return invalidRequest(
    'Waymark cannot use the bucket: its storage account has a hierarchical namespace (Data Lake ' +
      'Storage), which lists directories as objects. Use an account without one',
  )
}

function nullIfAbsent(thrown: unknown): null {
  const error = failureOf(thrown)
  if (error.name === 'BlobNotFound') return null
  throw error
}

/** A ServiceError if the service has answered. */
function failureOf(thrown: unknown): Error {
  const error = thrown as RestError
  const { statusCode: status, response } = error
  if (error.name !== 'RestError' || status === undefined) return error
  // The other lines have the id and the time of the request.
  const message = error.message.split('\n')[0].slice(0, MESSAGE_LENGTH_MAX)
  // The SDK also takes a code from any JSON, and makes one up for a body that it cannot parse.
  const body = response?.bodyAsText ?? ''
  const code = response?.headers.get('x-ms-error-code') ?? /<Code>(\w+)</.exec(body)?.[1]
  if (code === undefined) return new UnsureAnswer(status, '')
  if (code === 'AuthenticationFailed') {
    const [, detail = ''] = /<AuthenticationErrorDetail>([^<]*)/.exec(body) ?? []
    return new ServiceError(status, code, reasonIn(detail) ?? message)
  }
  if (code === 'Md5Mismatch') return new ServiceError(status, code, message, false)
  if (LASTING.test(code)) return new ServiceError(status, code, message, true)
  return new ServiceError(status, code, message)
}

/** Why Azure refuses a secret. Only dates are quoted: the detail may have a signature. */
function reasonIn(detail: string): string | undefined {
  const dates = detail.match(NAMED_DATE)?.join(', ') ?? 'Azure names no time'
  if (/time frame|signed expiry time/i.test(detail)) {
    return `the SAS token has expired, or is not valid yet (${dates})`
  }
  if (/date header/i.test(detail)) return "this machine's clock differs too much from Azure's"
  if (/signature.*(not match|not the same|not well formed)/is.test(detail)) {
    return 'the signature is wrong; check the account key or the SAS token'
  }
  return undefined
}

/**
 * Azure's names have no hyphen, and begin with no digit. Its SDK drops an empty value, which is
 * therefore quoted, like a value that begins with a quote.
 */
function toAzure(metadata: Metadata): Metadata {
  return Object.fromEntries(
    Object.entries(metadata).map(([name, value]) => [
      name.replaceAll('-', '_').replace(/^\d/, '_$&'),
      /^("|$)/.test(value) ? `"${value}"` : value,
    ]),
  )
}

function fromAzure(metadata: Metadata): Metadata {
  return Object.fromEntries(
    Object.entries(metadata).map(([name, value]) => [
      name.replace(/^_/, '').replaceAll('_', '-'),
      value.replace(/^"(.*)"$/, '$1'),
    ]),
  )
}
