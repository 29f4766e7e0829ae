/** A get whose bytes go straight into the caller's memory. */
import type { GetTarget } from '../memory/lent-memory.ts'
import type { GetOptions } from './object-store.ts'

/** The options of a get on an I/O thread. A store that ignores `into` only costs a copy. */
export interface LentGetOptions extends GetOptions {
  /** Has `length` bytes. A store that fills it returns filled(). */
  into?: GetTarget | undefined
}
