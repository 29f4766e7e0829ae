/**
 * Reads the parts of one thread's fetches. If the node has no replica of a shard, the parts that
 * follow the tails of their logs are gathered, and share a request to the leader (shared-read.ts).
 * The other parts go there alone (fetch-crowd.ts).
 *
 * Invariants
 *  1. A part joins only a read that is not sent yet, and that has its consistency. So it sees all
 *     that its own read would have to see.
 *  2. A part is sent in the next turn of the event loop. Behind a read in flight, it waits for that
 *     read, but at most for GATHER_MS.
 *  3. close() waits until the gathered parts are sent.
 */
import { clock, nextTurn } from '../../shared/clock.ts'
import type { FetchQuery, ShardPlans } from '../../shared/reads/fetch-reads.ts'
import type { SteppedCalls } from '../base/stepped-calls.ts'
import { waitUntil } from '../base/waits.ts'
import type { NetworkTimes } from '../net/network-limit.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import { type CrowdRead, FetchCrowd } from './fetch-crowd.ts'
import { areInTails } from './log-tails.ts'
import type { Consistency } from './read-options.ts'
import type { ApiShard } from './router.ts'
import { type PartRead, readAlone, SharedRead } from './shared-read.ts'

const GATHER_MS = 25
/** A read with so many queries takes no further parts. */
const QUERIES_MAX = 1000
/** A call with a shorter `timeoutMs` has no time to wait for others. */
const TIMEOUT_MS_MIN = 1000
/** A shared read is slow after this time and these round trips. It may wait for a commit. */
const PATIENCE_MS = 100
const PATIENCE_ROUND_TRIPS = 4

interface ReaderEngine extends NetworkTimes {
  readonly steps: SteppedCalls
}

interface Gathering {
  readonly parts: PartRead[]
  queryCount: number
}

/** Whether a call's reads may be sent a little later, together with those of other calls. */
export function mayGather({ call }: FetchQuery, limits: CallLimits | undefined): boolean {
  if (call.passesWrites !== true) return false
  if (limits === undefined) return true
  return limits.priority === 'read' && (limits.timeoutMs ?? TIMEOUT_MS_MIN) >= TIMEOUT_MS_MIN
}

export class FetchReader {
  readonly #engine: ReaderEngine
  readonly #gatherers: Record<Consistency, Map<ApiShard, Gatherer>> = {
    linearizable: new Map(),
    leader: new Map(),
    stale: new Map(),
  }
  readonly #crowds = new Map<ApiShard, FetchCrowd>()

  constructor(engine: ReaderEngine) {
    this.#engine = engine
  }

  /** Sets the part's `crowdRead`. */
  read(
    part: { readonly shard: ApiShard; crowdRead: CrowdRead | undefined },
    queries: FetchQuery[],
    consistency: Consistency = 'linearizable',
    { limits, isPartial }: { limits: CallLimits | undefined; isPartial: boolean },
  ): Promise<ShardPlans> {
    const { shard } = part
    part.crowdRead = undefined
    if (shard.hasReplica()) return shard.read('planFetch', queries, undefined, consistency, limits)
    if (!mayGather(queries[0], limits) || queries.length >= QUERIES_MAX || !areInTails(queries)) {
      const crowd = this.#crowds.get(shard) ?? new FetchCrowd(shard)
      this.#crowds.set(shard, crowd)
      part.crowdRead = crowd.read(queries, consistency, limits, isPartial)
      return part.crowdRead.plans
    }
    const gatherer =
      this.#gatherers[consistency].get(shard) ?? this.#addGatherer(shard, consistency)
    return new Promise((resolve, reject) => gatherer.add({ queries, limits, resolve, reject }))
  }

  #addGatherer(shard: ApiShard, consistency: Consistency): Gatherer {
    const gatherer = new Gatherer(this.#engine, shard, consistency)
    this.#gatherers[consistency].set(shard, gatherer)
    return gatherer
  }
}

/** The reads of one shard with one consistency. */
class Gatherer {
  readonly #engine: ReaderEngine
  readonly #shard: ApiShard
  readonly #consistency: Consistency
  #unsent: Gathering | undefined
  /** The newest read, until it has ended. */
  #inFlight: Promise<void> | undefined

  constructor(engine: ReaderEngine, shard: ApiShard, consistency: Consistency) {
    this.#engine = engine
    this.#shard = shard
    this.#consistency = consistency
  }

  add(part: PartRead): void {
    const gathering = this.#unsent ?? this.#begin()
    gathering.parts.push(part)
    gathering.queryCount += part.queries.length
    if (gathering.queryCount >= QUERIES_MAX) this.#send(gathering)
  }

  #begin(): Gathering {
    const gathering: Gathering = { parts: [], queryCount: 0 }
    this.#unsent = gathering
    void this.#engine.steps.run(async () => {
      if (this.#inFlight !== undefined) {
        await waitUntil(clock.monotonicMs() + GATHER_MS, this.#inFlight)
      }
      await nextTurn()
      if (this.#unsent === gathering) this.#send(gathering)
    })
    return gathering
  }

  #send({ parts }: Gathering): void {
    this.#unsent = undefined
    const reading = this.#read(parts.filter(isAwaited)).then(() => {
      if (this.#inFlight === reading) this.#inFlight = undefined
    })
    this.#inFlight = reading
  }

  #read(parts: readonly PartRead[]): Promise<void> {
    if (parts.length === 0) return Promise.resolve()
    if (parts.length === 1) {
      const [{ queries, limits, resolve, reject }] = parts
      return readAlone(this.#shard, queries, this.#consistency, limits).then(resolve, reject)
    }
    const patienceMs = PATIENCE_MS + Math.ceil(PATIENCE_ROUND_TRIPS * this.#engine.roundTripMs)
    return new SharedRead(this.#shard, this.#consistency, parts).run(patienceMs)
  }
}

/** Rejects a part whose call has ended while it was gathered. */
function isAwaited({ limits, reject }: PartRead): boolean {
  try {
    limits?.expectGoing()
    return true
  } catch (error) {
    reject(error)
    return false
  }
}
