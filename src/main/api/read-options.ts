/** The options of reads. */
import type { ReadOptions } from '../../api.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { show } from '../base/show.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import {
  CALL_FIELDS,
  checkOptionFields,
  expectLimits,
  limitsOf,
  READ_PRIORITY,
} from './call-options.ts'

export type Consistency = NonNullable<ReadOptions['consistency']>

/** The fields of all reads. */
export const READ_FIELDS: ReadonlySet<string> = new Set<keyof ReadOptions>([
  ...CALL_FIELDS,
  'consistency',
  'priority',
])

/**
 * @param known the fields that the options of this call may have
 * @param consistencies those that the reader offers
 * @returns the limits that the options set
 * @throws INVALID_REQUEST; the signal's reason if it has aborted
 */
export function checkReadOptions(
  options: ReadOptions | undefined,
  known: ReadonlySet<string>,
  consistencies: readonly Consistency[],
): CallLimits | undefined {
  expectReadOptions(options, known, consistencies)
  return readLimitsOf(options)
}

/** The checks of checkReadOptions(). A read that memory answers needs no more. */
export function expectReadOptions(
  options: ReadOptions | undefined,
  known: ReadonlySet<string>,
  consistencies: readonly Consistency[],
): void {
  if (options === undefined) return
  checkOptionFields(options, known)
  const { consistency, priority } = options
  if (consistency !== undefined && !consistencies.includes(consistency)) {
    throw invalidRequest(
      `consistency must be ${consistencies.join(' or ')}, not ${show(consistency)}`,
    )
  }
  if (priority !== undefined) READ_PRIORITY(priority, 'priority')
  expectLimits(options)
}

/** The limits of options that expectReadOptions() has accepted. */
export function readLimitsOf(options: ReadOptions | undefined): CallLimits | undefined {
  if (options === undefined) return undefined
  return limitsOf(options, undefined, options.priority === 'read' ? undefined : options.priority)
}
