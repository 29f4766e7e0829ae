/** V8's heap policy for a member that has a process of its own (docs/run/sizing.md). */
import { setFlagsFromString } from 'node:v8'
import { IS_NODE } from './host.ts'

/** V8 takes one dash or two, and underscores for hyphens. NODE_OPTIONS cannot have this flag. */
const GIVEN_FLAG = /^--?heap[-_]growing[-_]percent(=|$)/

/**
 * Lets each heap grow to five times its live size between full collections. A member's heap is
 * small, and V8 counts new buffers against its limit, so sockets and log entries would otherwise
 * cause many collections that find little garbage.
 *
 * The flag holds for the whole process, so only a command may call this, and never the library. A
 * value on Node's command line stays. Bun has no V8, and Deno takes V8's flags only at its start.
 */
export function collectLessOften(): void {
  if (!IS_NODE || process.execArgv.some(word => GIVEN_FLAG.test(word))) return
  setFlagsFromString('--heap-growing-percent=400')
}
