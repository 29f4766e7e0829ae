/** Recognizes a caller's bytes, also those of another realm such as a context of node:vm. */
import { isUint8Array } from 'node:util/types'

/** The first two tests spare the usual values a native call. */
export function isBytes(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array || (ArrayBuffer.isView(value) && isUint8Array(value))
}
