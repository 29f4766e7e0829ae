/** The requests to one bucket of Google or Azure, on which CloudObjectStore builds the contract. */
import type { Readable } from 'node:stream'
import { invalidRequest } from '../../../../codec/errors.ts'
import type {
  DeleteAnswer,
  ObjectInfo,
  ObjectPage,
  PutAnswer,
  PutOptions,
} from '../../object-store.ts'
import type { RequestWatch } from '../request-watch.ts'

/**
 * Keys include the store's prefix. No request is repeated, and each ends with the watch's signal.
 * A missing object is a value; a missing bucket is a ServiceError. An object is missing only when
 * the service itself says so.
 */
export interface CloudClient {
  put(key: string, body: Uint8Array, options: PutOptions, watch: RequestWatch): Promise<PutAnswer>
  /** 'empty': the range begins at the object's end, or after it. */
  get(key: string, range: ByteRange, watch: RequestWatch): Promise<Download | 'empty' | null>
  head(key: string, watch: RequestWatch): Promise<ObjectInfo | null>
  list(query: ListQuery, watch: RequestWatch): Promise<ListedPage>
  /** @param ifMatch deletes only this version */
  delete(key: string, watch: RequestWatch, ifMatch?: string): Promise<DeleteAnswer>
}

export interface ByteRange {
  readonly offset: number
  /** Not 0. Undefined: to the end. */
  readonly length: number | undefined
}

export interface Download {
  readonly body: Readable
  readonly sizeBytes: number | undefined
  readonly contentRange: string | undefined
}

export interface ListQuery {
  readonly prefix: string
  /** Keys before this one are not wanted. A service may send them all the same. */
  readonly from: string | undefined
  readonly limit: number
  /** The token of the page before. */
  readonly token: string | undefined
}

export interface ListedPage {
  readonly objects: ObjectPage['objects']
  /** Undefined at the end. */
  readonly token: string | undefined
}

/** Statuses after which a retry may succeed: time-outs, conflicts, too many requests. */
const PASSING_STATUSES: ReadonlySet<number> = new Set([408, 409, 412, 423, 425, 429, 499])
const NOT_IMPLEMENTED = 501

/** Whether an answer with this status will stay the same until an operator corrects something. */
export function isRefusingStatus(status: number): boolean {
  if (PASSING_STATUSES.has(status)) return false
  return (status >= 300 && status < 500) || status === NOT_IMPLEMENTED
}

/** An answer of the service that is an error. Its name is the service's own code. */
export class ServiceError extends Error {
  readonly status: number
  readonly isRefusal: boolean

  constructor(
    status: number,
    code: string,
    message: string,
    isRefusal: boolean = isRefusingStatus(status),
  ) {
    super(message)
    this.name = code
    this.status = status
    this.isRefusal = isRefusal
  }
}

/** An error without the service's code. It says nothing about an object, and is never a refusal. */
export class UnsureAnswer extends ServiceError {
  constructor(status: number, text: string) {
    const doubt = 'the response may be that of a gateway or proxy'
    super(status, '', text === '' ? doubt : `${text} (${doubt})`, false)
  }
}

/**
 * Loads an optional peer of the package.
 * @param user the feature that needs it, for the message
 * @throws INVALID_REQUEST that says what to install
 */
export async function loadPeer<T>(name: string, user: string, load: () => Promise<T>): Promise<T> {
  try {
    return await load()
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const isMissing = code?.endsWith('MODULE_NOT_FOUND') && message.includes(`'${name}'`)
    const fault = isMissing ? 'is not installed' : `cannot be loaded (${message})`
    throw invalidRequest(
      `${user} needs the package ${name}, which ${fault}; run "npm install ${name}" where ` +
        'waymark is installed',
    )
  }
}
