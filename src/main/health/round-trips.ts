/**
 * Measures the round trip to each other member, by one ping in every ten heartbeats. The figures
 * are for the operator, and for the limits of fetches. No timeout of Raft depends on them.
 */
import { clock } from '../../shared/clock.ts'
import type { Logger } from '../base/logger.ts'
import { durationText } from '../base/units.ts'

const PING_TICKS = 10
/** The round trip is the median of this many pings, so that one stall does not decide it. */
const SAMPLES = 5
/** The share of the election timeout up to which a cluster is known to make progress. */
const ROUND_TRIP_SHARE_MAX = 0.5
const WARNING_INTERVAL_MS = 600_000

export interface RoundTrip {
  /** The other member. */
  nodeId: number
  /** Includes the waits for the link and for the event loops of both nodes. */
  roundTripMs: number
  /** Each of the latest pings took over half the election timeout. */
  isTooLong: boolean
}

interface Pings {
  /** Oldest first. */
  timesMs: number[]
  isInFlight: boolean
  warnedAtMs: number
}

export class RoundTrips {
  /** The round trip to the farthest member that responds, up to the longest supported one. */
  longestMs = 0
  /** Called after each ping, when `longestMs` may have changed. */
  onMeasured: (() => void) | undefined
  readonly #electionTimeoutMs: number
  readonly #logger: Logger
  readonly #ping: (member: number) => Promise<unknown>
  #members = new Map<number, Pings>()
  #ticks = 0

  /** @param ping resolves when the member has responded */
  constructor(
    electionTimeoutMs: number,
    logger: Logger,
    ping: (member: number) => Promise<unknown>,
  ) {
    this.#electionTimeoutMs = electionTimeoutMs
    this.#logger = logger
    this.#ping = ping
  }

  watch(members: readonly number[]): void {
    const pingsOf = (member: number): Pings =>
      this.#members.get(member) ?? { timesMs: [], isInFlight: false, warnedAtMs: -Infinity }
    this.#members = new Map(members.map(member => [member, pingsOf(member)]))
  }

  tick(): void {
    if (++this.#ticks < PING_TICKS) return
    this.#ticks = 0
    for (const [member, pings] of this.#members) {
      if (!pings.isInFlight) void this.#measure(member, pings).then(() => this.#updateLongest())
    }
  }

  /** Leaves out a member whose last ping has failed. */
  list(): RoundTrip[] {
    return [...this.#members]
      .filter(([, { timesMs }]) => timesMs.length > 0)
      .map(([member, pings]) => this.#summary(member, pings))
  }

  #updateLongest(): void {
    const longestMs = Math.max(0, ...this.list().map(({ roundTripMs }) => roundTripMs))
    this.longestMs = Math.min(longestMs, ROUND_TRIP_SHARE_MAX * this.#electionTimeoutMs)
    this.onMeasured?.()
  }

  #summary(nodeId: number, { timesMs }: Pings): RoundTrip {
    const sorted = timesMs.toSorted((a, b) => a - b)
    const limitMs = ROUND_TRIP_SHARE_MAX * this.#electionTimeoutMs
    const isTooLong = sorted.length === SAMPLES && sorted[0] > limitMs
    return { nodeId, roundTripMs: sorted[(sorted.length - 1) >> 1], isTooLong }
  }

  async #measure(member: number, pings: Pings): Promise<void> {
    const sentAtMs = clock.monotonicMs()
    pings.isInFlight = true
    try {
      await this.#ping(member)
    } catch {
      // The transport and the link's checkup report an unreachable member.
      pings.timesMs = []
      return
    } finally {
      pings.isInFlight = false
    }
    const nowMs = clock.monotonicMs()
    pings.timesMs = [...pings.timesMs, nowMs - sentAtMs].slice(-SAMPLES)
    const { roundTripMs, isTooLong } = this.#summary(member, pings)
    if (!isTooLong || nowMs - pings.warnedAtMs < WARNING_INTERVAL_MS) return
    pings.warnedAtMs = nowMs
    this.#logger.warn(
      { member, roundTripMs: Math.round(roundTripMs), electionTimeoutMs: this.#electionTimeoutMs },
      `the round trip to node ${member} ${tooLongText(roundTripMs)}`,
    )
  }
}

/** Completes a sentence whose subject is a round trip. */
export function tooLongText(roundTripMs: number): string {
  return (
    `takes ${durationText(roundTripMs)}, which is over half the election timeout: check the ` +
    'network and the load, or raise cluster.electionTimeoutMs on all nodes'
  )
}
