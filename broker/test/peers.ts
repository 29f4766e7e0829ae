/** Other people's programs that tests run: where they are installed, and what a missing one means. */
import { homedir } from 'node:os'
import { join } from 'node:path'

/** The install scripts fill this folder. */
export const PEERS = process.env.WAYMARK_PEERS ?? join(homedir(), '.cache/waymark-peers')

/**
 * The `skip` of a test that needs a program.
 * @param whyMissing undefined: the program is there
 * @throws Error instead of skipping, if WAYMARK_PEERS_REQUIRED is set, as in .ci/run
 */
export function skipFor(whyMissing: string | undefined): string | false {
  if (whyMissing !== undefined && process.env.WAYMARK_PEERS_REQUIRED) throw new Error(whyMissing)
  return whyMissing ?? false
}
