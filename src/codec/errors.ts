/**
 * The one error class of the package. Callers branch on `code`, never on the message.
 * docs/store/errors.md says how a caller should react to each code.
 */
import { VERSION } from './versions.ts'

/** Members send the position in this list: a new code goes to its end, and into wireCode(). */
export const ERROR_CODES = [
  'MISSING_PARTITION',
  'OUT_OF_RANGE',
  'INVALID_REQUEST',
  'CONFLICT',
  'OVERLOADED',
  'UNAVAILABLE',
  'INDETERMINATE',
  'CORRUPTION',
  'PARTIAL_FAILURE',
  'READ_ONLY',
  'CLOSED',
  'NEWER_FORMAT',
] as const

export type ErrorCode = (typeof ERROR_CODES)[number]

/** Codes after which the same call may succeed unchanged. */
const RETRYABLE: ReadonlySet<ErrorCode> = new Set(['OVERLOADED', 'UNAVAILABLE', 'INDETERMINATE'])

/**
 * Correct calls often get these answers. They have no stack trace, because making one takes longer
 * than the rest of the call.
 */
const FREQUENT: ErrorCode[] = ['MISSING_PARTITION', 'OUT_OF_RANGE', 'CONFLICT', 'OVERLOADED']

export class MetastoreError extends Error {
  readonly code: ErrorCode
  readonly retryable: boolean
  readonly details?: unknown

  /** @param options `details` is machine-readable; its shape depends on the code */
  constructor(
    code: ErrorCode,
    message: string,
    options: { readonly details?: unknown; readonly cause?: unknown } = {},
  ) {
    const { stackTraceLimit } = Error
    // An assignment would throw when Node runs with --frozen-intrinsics.
    if (FREQUENT.includes(code)) Reflect.set(Error, 'stackTraceLimit', 0)
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
    this.name = 'MetastoreError'
    this.code = code
    this.retryable = RETRYABLE.has(code)
    if (options.details !== undefined) this.details = options.details
  }
}

export function invalidRequest(message: string, details?: unknown): MetastoreError {
  return new MetastoreError('INVALID_REQUEST', message, { details })
}

export function conflict(message: string, details?: unknown): MetastoreError {
  return new MetastoreError('CONFLICT', message, { details })
}

export function outOfRange(message: string): MetastoreError {
  return new MetastoreError('OUT_OF_RANGE', message)
}

/** Where stored bytes failed their check. */
export interface CorruptionPlace {
  readonly file?: string
  readonly block?: number
  readonly offset?: number
  /** Key of the damaged row, in hexadecimal. */
  readonly key?: string
  /** Number of the shard; set by restore. */
  readonly shard?: number
  /** @deprecated Use `shard`. */
  readonly domain?: number
}

export function corruption(message: string, place: CorruptionPlace = {}): MetastoreError {
  return new MetastoreError('CORRUPTION', message, { details: place })
}

export function isCorruption(error: unknown): error is MetastoreError & { code: 'CORRUPTION' } {
  return error instanceof MetastoreError && error.code === 'CORRUPTION'
}

/** The details of NEWER_FORMAT. */
export interface NewerFormat {
  /** What has the version, for example `manifest` or `kind of log entry`. */
  readonly format: string
  readonly found: number
  /** The newest one that this release reads. */
  readonly supported: number
}

/** Sound bytes that a newer release wrote. Nothing may repair, skip, overwrite or delete them. */
export function newerFormat(what: NewerFormat, place: CorruptionPlace = {}): MetastoreError {
  const { format, found, supported } = what
  const where = place.file === undefined ? '' : `${place.file}: `
  const message =
    `${where}${format} ${found} is newer than ${supported}, the newest that Waymark ${VERSION} ` +
    'reads; upgrade Waymark, and do not repair the data'
  return new MetastoreError('NEWER_FORMAT', message, { details: { ...what, ...place } })
}

export function isNewerFormat(error: unknown): error is MetastoreError & { code: 'NEWER_FORMAT' } {
  return error instanceof MetastoreError && error.code === 'NEWER_FORMAT'
}

/**
 * For a decoder that has found a version which it does not read, in bytes with a right checksum.
 * @returns NEWER_FORMAT for a greater version; CORRUPTION for a smaller one
 */
export function unknownVersion(
  name: string,
  found: number,
  supported: number,
  place?: CorruptionPlace,
): MetastoreError {
  const format = `${name} version`
  if (found > supported) return newerFormat({ format, found, supported }, place)
  const where = place?.file === undefined ? '' : `${place.file}: `
  return corruption(`${where}${format} ${found} is not known`, place)
}

/** The code under which an error travels: a member of 0.2.0 does not know NEWER_FORMAT. */
export function wireCode({ code }: MetastoreError): ErrorCode {
  return code === 'NEWER_FORMAT' ? 'INVALID_REQUEST' : code
}

/** The inverse of wireCode(): the details tell the two codes apart. */
export function errorFromWire(code: ErrorCode, message: string, details: unknown): MetastoreError {
  const { format, supported } = (details ?? {}) as Partial<NewerFormat>
  const isNewer = code === 'INVALID_REQUEST' && format !== undefined && supported !== undefined
  return new MetastoreError(isNewer ? 'NEWER_FORMAT' : code, message, { details })
}

/** Runs a decoder. When it throws CORRUPTION or NEWER_FORMAT, adds the place of the bytes. */
export function located<T>(place: CorruptionPlace, decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    if (!isCorruption(error) && !isNewerFormat(error)) throw error
    const { file, block, offset } = place
    const part = block === undefined ? '' : `block ${block}, `
    const where = offset === undefined ? '' : `${part}offset ${offset}: `
    throw new MetastoreError(error.code, `${file}: ${where}${error.message}`, {
      details: { ...(error.details as CorruptionPlace), ...place },
      cause: error,
    })
  }
}
