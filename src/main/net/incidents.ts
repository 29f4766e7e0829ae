/**
 * Counts what goes wrong on connections, by kind, and logs it. Of each kind there is at most one
 * line in LOG_INTERVAL_MS, so that strangers cannot fill the log.
 */
import type { Logger } from '../base/logger.ts'
import type { Clock } from './clock.ts'

const LOG_INTERVAL_MS = 10_000

/**
 * Why a connection was not established.
 *
 * - unreachable: there is no answer at the member's address.
 * - handshakeTimeout, closedEarly: the other side was too slow, or closed during the handshake.
 * - malformed: it does not speak this protocol.
 * - version, cluster: the two share no version of the protocol, or are of different clusters.
 * - history: they have one cluster id, but different buckets, or different copies of one.
 * - node: a member's address is that of another node, or two nodes have one id.
 * - secret, tls: the secrets differ; one side has no TLS, or no certificate that the other trusts.
 * - crowded: there were too many strangers or members.
 */
export const REFUSALS = [
  'unreachable',
  'handshakeTimeout',
  'closedEarly',
  'malformed',
  'version',
  'cluster',
  'history',
  'node',
  'secret',
  'tls',
  'crowded',
] as const
export type Refusal = (typeof REFUSALS)[number]

/**
 * Why a connection between members ended.
 *
 * - brokenFrame: the member sent a frame that is not in the format.
 * - silent: it answered no pings.
 * - backlog: too many bytes waited for the socket.
 * - replaced: it has connected again. Two processes with one node id do that all the time.
 * - lost: it ended without a close frame, or the other side complained.
 * - notAccepted: the system could not accept it, for example for lack of descriptors.
 */
export const BREAKS = [
  'brokenFrame',
  'silent',
  'backlog',
  'replaced',
  'lost',
  'notAccepted',
] as const
export type Break = (typeof BREAKS)[number]

export type Incident = Refusal | Break

export class Incidents {
  readonly counts: Record<Incident, number>
  readonly #logger: Logger
  readonly #clock: Clock
  /** The newest log line of each kind: its time, and the count then. */
  readonly #logged = new Map<Incident, { atMs: number; count: number }>()

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger
    this.#clock = clock
    const none = [...REFUSALS, ...BREAKS].map(incident => [incident, 0])
    this.counts = Object.fromEntries(none) as Record<Incident, number>
  }

  /** @param details the other side, and why it happened */
  count(incident: Incident, details: object): void {
    const count = ++this.counts[incident]
    const atMs = this.#clock.nowMs()
    const last = this.#logged.get(incident)
    if (last !== undefined && atMs < last.atMs + LOG_INTERVAL_MS) return
    this.#logged.set(incident, { atMs, count })
    // `times`: since the last line of this kind.
    const times = count - (last?.count ?? 0)
    this.#logger.warn({ incident, times, ...details }, 'a connection between members has failed')
  }
}
