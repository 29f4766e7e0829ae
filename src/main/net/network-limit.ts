/** Time limits that depend on the network (docs/inside/replication.md, Timeouts and retries). */

/** The default of `cluster.electionTimeoutMs`. */
const USUAL_TIMEOUT_MS = 1000

/**
 * Scales a limit with the election timeout, by which an operator says how slow the network may be.
 * A shorter timeout lowers no limit, because busy cores delay responses as well.
 * @param usualMs the limit under the default election timeout
 */
export function networkLimitMs(
  usualMs: number,
  { electionTimeoutMs = USUAL_TIMEOUT_MS }: { readonly electionTimeoutMs?: number },
): number {
  return Math.ceil(usualMs * Math.max(1, electionTimeoutMs / USUAL_TIMEOUT_MS))
}
