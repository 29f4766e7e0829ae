/** Garbage that could not be deleted. Collection goes on with all else, and fails at its end. */
import { MetastoreError } from '../../codec/errors.ts'
import type { Undeleted } from './delete-keys.ts'
import { decodeError, encodeError } from './stores/store-messages.ts'

/** As Undeleted, in a form that can pass between threads. */
export interface StuckGarbage {
  readonly keys: readonly string[]
  readonly failure: ReturnType<typeof encodeError>
}

export function stuckGarbage({ keys, error }: Undeleted): StuckGarbage {
  return { keys, failure: encodeError(error) }
}

/** Fails the task deleteObjects if objects stay; stuckIn() tells which. */
export function expectDeleted(undeleted: Undeleted | null): void {
  if (undeleted === null) return
  const details = { stuck: stuckGarbage(undeleted) }
  throw new MetastoreError('UNAVAILABLE', 'not all objects were deleted', { details })
}

/** @throws the error itself, unless it is from expectDeleted() */
export function stuckIn(error: unknown): StuckGarbage {
  const { stuck } = Object((error as MetastoreError).details) as { stuck?: StuckGarbage }
  if (stuck === undefined) throw error
  return stuck
}

/** The bucket's error, with one of the keys as `details.undeleted`. */
export function stuckError({ keys: [key], failure }: StuckGarbage): MetastoreError {
  const cause = decodeError(failure)
  const { code = 'UNAVAILABLE', details } = cause instanceof MetastoreError ? cause : {}
  return new MetastoreError(code, `garbage stays in the bucket, such as ${key}: ${cause.message}`, {
    details: { ...(details as object | undefined), undeleted: key },
    cause,
  })
}

export function isStuckError(error: unknown): boolean {
  return error instanceof MetastoreError && 'undeleted' in Object(error.details)
}
