/** Time limits that depend on the network (docs/inside/replication.md, Timeouts and retries). */

/** The default of `cluster.electionTimeoutMs`. */
export const USUAL_TIMEOUT_MS = 1000
/** The manual advises an election timeout of this many round trips. */
const ADVISED_ROUND_TRIPS = 10

/** The times of a node's network, as one thread knows them. */
export interface NetworkTimes {
  readonly electionTimeoutMs: number
  /** See RoundTrips.longestMs. It is 0 without a cluster. */
  readonly roundTripMs: number
}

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

/**
 * As networkLimitMs(), for a limit below the election timeout. The longest supported round trips
 * would exceed such a limit, so it also grows with the measured one.
 */
export function shortLimitMs(usualMs: number, network: NetworkTimes): number {
  const advisedMs = ADVISED_ROUND_TRIPS * network.roundTripMs
  const electionTimeoutMs = Math.max(network.electionTimeoutMs, advisedMs)
  return networkLimitMs(usualMs, { electionTimeoutMs })
}
