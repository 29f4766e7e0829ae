/** The options of reads. */
import type { ReadOptions } from '../../api.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { show } from '../base/show.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import { CALL_FIELDS, checkOptionFields, limitsOf, READ_PRIORITY } from './call-options.ts'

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
  if (options === undefined) return undefined
  checkOptionFields(options, known)
  const { consistency } = options
  if (consistency === undefined || consistencies.includes(consistency)) {
    const priority = READ_PRIORITY(options.priority, 'priority')
    return limitsOf(options, undefined, priority === 'read' ? undefined : priority)
  }
  throw invalidRequest(
    `consistency must be ${consistencies.join(' or ')}, not ${show(consistency)}`,
  )
}
