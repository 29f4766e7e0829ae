/** A read of the newest state, on its way through read-route.ts. */
import type { ReadOptions } from '../../api.ts'
import type { ArgumentsOf, ReadName } from '../../shared/reads/index.ts'
import type { CallLimits } from '../threads/call-limits.ts'

export type Consistency = NonNullable<ReadOptions['consistency']>

export interface RoutedRead<N extends ReadName = ReadName> {
  readonly name: N
  readonly args: ArgumentsOf<N>
  readonly consistency: Consistency
  readonly limits: CallLimits | undefined
}
