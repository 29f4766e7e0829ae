/** The options `objectStore` and `s3`: which bucket, and how to reach it. */
import { invalidRequest, MetastoreError } from '../../codec/errors.ts'
import { checkKey } from '../../shared/bucket/object-rules.ts'
import type { ObjectStore } from '../../shared/bucket/object-store.ts'
import type { S3Options } from '../../shared/bucket/s3-options.ts'
import type { StoreLocation } from '../../shared/bucket/stores/store-location.ts'
import { checkBoolean, checkObject } from '../base/checks.ts'
import { show } from '../base/show.ts'
import { bucketDirectory, hasData, type Warn } from './directories.ts'
import { type Fields, optional, readFields, text } from './fields.ts'

type Credentials = NonNullable<S3Options['credentials']>

const STORE_METHODS = ['put', 'get', 'head', 'list', 'delete'] as const
const BUCKET_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{1,253}[A-Za-z0-9]$/
/** S3 takes keys of 1024 bytes; the rest is for Waymark's own part of the key. */
const PREFIX_BYTES_MAX = 512

const SECRET = text('a text that is not empty', true)
const CREDENTIALS: Fields<Credentials> = {
  accessKeyId: SECRET,
  secretAccessKey: SECRET,
  // The SDK takes an empty token for none.
  sessionToken: (given, name) => (given === '' ? undefined : optional(SECRET)(given, name)),
}
/** The other fields of the SDK's type of credentials. */
const UNUSED_CREDENTIALS = ['expiration', 'accountId', 'credentialScope']
const S3_OPTIONS: Fields<S3Options> = {
  endpoint: optional(checkEndpoint),
  region: optional(text('a text that is not empty')),
  forcePathStyle: optional(checkBoolean),
  credentials: optional(checkCredentials),
}

export function checkS3Options(s3: unknown, name: string): S3Options {
  return readFields(s3, name, S3_OPTIONS)
}

/** An unknown field is a slip in an object that a person has typed, but not in a library's. */
function checkCredentials(given: unknown, name: string): Credentials {
  if (typeof given === 'function') {
    throw invalidRequest(
      `${name} is a function, which other threads cannot call; pass its result, or leave it out ` +
        'so that the AWS SDK finds and renews the credentials',
    )
  }
  checkObject(given, name)
  const fields = given as object
  const isInstance = (fields.constructor?.name ?? 'Object') !== 'Object'
  const isOfLibrary = '$source' in fields || isInstance
  const ignored = isOfLibrary ? Object.keys(fields) : UNUSED_CREDENTIALS
  return readFields(given, name, CREDENTIALS, new Set(ignored))
}

/**
 * @param dataDir of the node that uses the bucket
 * @throws INVALID_REQUEST naming the option and its value, never credentials
 */
export function storeLocation(
  objectStore: string | ObjectStore,
  s3: S3Options,
  warn: Warn = () => {},
  dataDir?: string,
): StoreLocation {
  if (objectStore instanceof URL) {
    throw invalidRequest('objectStore must be a text, not a URL object; pass its href')
  }
  if (typeof objectStore !== 'string') {
    for (const method of STORE_METHODS) {
      if (typeof (objectStore as ObjectStore | undefined)?.[method] !== 'function') {
        throw invalidRequest(`objectStore has no method ${method}`)
      }
    }
    return { type: 'object', store: objectStore }
  }
  const [, scheme, rest] = /^(file:|memory:|s3:\/\/)(.+)$/s.exec(objectStore) ?? []
  switch (scheme) {
    case 'file:':
      return { type: 'directory', root: bucketDirectory(objectStore, warn) }
    case 'memory:':
      return { type: 'memory', name: rest }
    case 's3://':
      expectPlainPrefix(rest, warn, dataDir)
      return { type: 's3', location: { ...bucketAndPrefix(rest), options: s3 } }
    default:
      throw invalidRequest(
        `objectStore must be 'file:path', 's3://bucket/prefix' or 'memory:name', not ` +
          show(objectStore),
      )
  }
}

/**
 * As in the tools of AWS, a prefix is taken letter by letter. One that ends in a query or a space
 * is a mistake, unless a slash closes it or a cluster lives there already.
 */
function expectPlainPrefix(location: string, warn: Warn, dataDir: string | undefined): void {
  if (location.endsWith('/') || !/\?|\s$/.test(location)) return
  const fault = location.includes('?')
    ? 'a query; the option s3 takes region and endpoint'
    : 'white space at its end; remove it'
  const message = `objectStore has ${fault}. If it belongs to the prefix, end the prefix with "/"`
  if (dataDir === undefined || !hasData(dataDir, 'dataDir')) throw invalidRequest(message)
  warn(message)
}

function bucketAndPrefix(location: string): { bucket: string; prefix: string } {
  const [, bucket, rest = ''] = /^([^/]*)(?:\/(.*))?$/s.exec(location) ?? []
  if (!BUCKET_NAME.test(bucket)) {
    throw invalidRequest(
      `objectStore must name a bucket of 3 to 255 letters, digits, '.', '_' and '-', not ` +
        show(bucket),
    )
  }
  const prefix = rest.replace(/\/$/, '')
  if (prefix === '') return { bucket, prefix }
  if (prefix.length > PREFIX_BYTES_MAX) {
    throw invalidRequest(`objectStore has a prefix of more than ${PREFIX_BYTES_MAX} bytes`)
  }
  try {
    checkKey(prefix)
  } catch (error) {
    const reason = error instanceof MetastoreError ? error.message : String(error)
    throw invalidRequest(`objectStore has a prefix that keys cannot begin with: ${reason}`)
  }
  return { bucket, prefix: `${prefix}/` }
}

function checkEndpoint(endpoint: unknown, name: string): string {
  const url = typeof endpoint === 'string' && URL.canParse(endpoint) ? new URL(endpoint) : undefined
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') {
    throw invalidRequest(`${name} must be a URL of http or https, not ${show(endpoint)}`)
  }
  if (url.username !== '' || url.password !== '') {
    throw invalidRequest(`${name} must not have credentials in it; s3.credentials takes them`)
  }
  return endpoint as string
}
