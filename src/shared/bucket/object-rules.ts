/** The rules of all object stores for keys, metadata and ranges. */
import { invalidRequest } from '../../codec/errors.ts'
import type { GetOptions, ListOptions } from './object-store.ts'

export const KEY_BYTES_MAX = 1024
/** File systems allow no longer names. */
const SEGMENT_BYTES_MAX = 255
const METADATA_BYTES_MAX = 2048
const LIST_LIMIT_MAX = 1000

/** The directory store keeps its own files under such names. */
export const RESERVED_SEGMENT_PREFIX = '.tmp'

const NOT_PRINTABLE_ASCII = /[^\x20-\x7e]/
const METADATA_NAME = /^[a-z0-9][a-z0-9-]*$/

/** The fault of one segment of a key, for a message; null when it has none. */
export function segmentFault(segment: string): string | null {
  if (segment === '') return 'has an empty segment'
  if (segment === '.' || segment === '..') return `has the segment '${segment}'`
  if (segment.startsWith(RESERVED_SEGMENT_PREFIX)) {
    return `has a segment that begins with '${RESERVED_SEGMENT_PREFIX}'`
  }
  if (segment.length > SEGMENT_BYTES_MAX) {
    return `has a segment of more than ${SEGMENT_BYTES_MAX} bytes`
  }
  if (segment.includes('\\')) return 'has a backslash'
  if (NOT_PRINTABLE_ASCII.test(segment)) return 'has a character that is not printable ASCII'
  return null
}

function keyFault(key: string): string | null {
  if (key.length > KEY_BYTES_MAX) return `has more than ${KEY_BYTES_MAX} bytes`
  for (const segment of key.split('/')) {
    const fault = segmentFault(segment)
    if (fault !== null) return fault
  }
  return null
}

/** @throws INVALID_REQUEST naming the key */
export function checkKey(key: string): void {
  const fault = keyFault(key)
  if (fault !== null) refuse('key', key, fault)
}

/** Whether checkKey() accepts it: a store leaves other names out of its listings. */
export function isKey(key: string): boolean {
  return keyFault(key) === null
}

/** @throws INVALID_REQUEST unless a legal key can begin with `prefix` */
export function checkPrefix(prefix: string): void {
  // For example, '.' and 'a/' are no legal keys, but '.x' and 'a/x' are.
  const fault = keyFault(prefix) && keyFault(`${prefix}x`)
  if (fault !== null) refuse('prefix', prefix, fault)
}

/** @throws INVALID_REQUEST for metadata that S3's headers cannot hold */
export function checkMetadata(key: string, metadata: Readonly<Record<string, string>>): void {
  let sizeBytes = 0
  for (const [name, value] of Object.entries(metadata)) {
    if (!METADATA_NAME.test(name)) refuse('key', key, `has metadata named ${JSON.stringify(name)}`)
    if (NOT_PRINTABLE_ASCII.test(value) || value !== value.trim()) {
      refuse('key', key, `has metadata '${name}' with the value ${JSON.stringify(value)}`)
    }
    sizeBytes += name.length + value.length
  }
  if (sizeBytes > METADATA_BYTES_MAX) {
    refuse('key', key, `has ${sizeBytes} bytes of metadata, at most ${METADATA_BYTES_MAX}`)
  }
}

/** The half-open range [start, end) of an object of `sizeBytes` that the options ask for. */
export function rangeWithin(
  sizeBytes: number,
  { offset = 0, length = Number.MAX_SAFE_INTEGER }: GetOptions,
): { start: number; end: number } {
  checkWhole('offset', offset)
  checkWhole('length', length)
  const start = Math.min(offset, sizeBytes)
  return { start, end: start + Math.min(length, sizeBytes - start) }
}

function checkWhole(name: string, value: number): void {
  if (!Number.isSafeInteger(value) || value < 0) {
    throw invalidRequest(`${name} must be a whole number from 0, not ${value}`)
  }
}

export function pageLimit({ limit = LIST_LIMIT_MAX }: ListOptions): number {
  if (!Number.isInteger(limit) || limit < 1 || limit > LIST_LIMIT_MAX) {
    throw invalidRequest(`limit must be a whole number from 1 to ${LIST_LIMIT_MAX}, not ${limit}`)
  }
  return limit
}

function refuse(what: 'key' | 'prefix', text: string, fault: string): never {
  // As JSON, a control character shows in the message.
  throw invalidRequest(`object ${what} ${JSON.stringify(text)} ${fault}`, { [what]: text })
}
