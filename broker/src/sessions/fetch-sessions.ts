/**
 * The fetch sessions of a broker.
 *
 * Invariants
 *  1. A connection has one session at most, which ends with it. So no client can use or end the
 *     session of another.
 *  2. Between fetches, the sessions together take no more than their limit. A session that does not
 *     fit is not begun, or ends. Its client then names all partitions in each fetch.
 *  3. A session that no fetch has used for two to four minutes ends, since it keeps logs in memory.
 */
import { randomInt } from 'node:crypto'
import { clock, type Timer } from 'waymark/internal'
import { inTurns } from '../base/in-slices.ts'
import { FetchSession } from './fetch-session.ts'

/** Kafka may evict a session after this time. */
const IDLE_MS = 120_000

interface Kept {
  readonly session: FetchSession
  sizeBytes: number
  /** A fetch has begun or ended since the last endIdle(). */
  isUsed: boolean
  isFetching: boolean
}

export class FetchSessions {
  readonly bytesMax: number
  /** The sessions that were not begun, or have ended, for lack of memory. */
  refusedCount = 0
  #usedBytes = 0
  readonly #onResize: (usedBytes: number) => void
  /** By connection. */
  readonly #kept = new Map<object, Kept>()
  /** It runs only while there are sessions. */
  #idleTimer: Timer | undefined

  /** @param onResize makes room for the sessions elsewhere in the broker's memory */
  constructor(bytesMax: number, onResize: (usedBytes: number) => void) {
    this.bytesMax = bytesMax
    this.#onResize = onResize
  }

  get count(): number {
    return this.#kept.size
  }

  get partitionCount(): number {
    let count = 0
    for (const { session } of this.#kept.values()) count += session.partitionCount
    return count
  }

  usedBytes(): number {
    return this.#usedBytes
  }

  find(connection: object, id: number): FetchSession | undefined {
    const session = this.#kept.get(connection)?.session
    return session?.id === id ? session : undefined
  }

  /** An empty session, which keep() has to get. undefined: there is no room for so many bytes. */
  create(leastBytes: number, hasTopicIds: boolean): FetchSession | undefined {
    if (this.#usedBytes + leastBytes <= this.bytesMax) {
      return new FetchSession(randomInt(1, 2 ** 31), hasTopicIds)
    }
    this.refusedCount++
    return undefined
  }

  /** Call it for a new session, and whenever one has changed. @returns false: it has no room */
  keep(connection: object, session: FetchSession): boolean {
    const kept = this.#kept.get(connection) ?? {
      session,
      sizeBytes: 0,
      isUsed: true,
      isFetching: false,
    }
    this.#kept.set(connection, kept)
    this.#usedBytes += session.sizeBytes - kept.sizeBytes
    kept.sizeBytes = session.sizeBytes
    this.#idleTimer ??= clock.setInterval(() => this.endIdle(), IDLE_MS).unref()
    if (this.#usedBytes <= this.bytesMax) {
      this.#onResize(this.#usedBytes)
      return true
    }
    this.refusedCount++
    this.end(connection)
    return false
  }

  /** The connection's session is not idle while `fetch` runs. */
  async use<T>(connection: object, fetch: () => Promise<T>): Promise<T> {
    const kept = this.#kept.get(connection) as Kept
    kept.isFetching = true
    try {
      return await fetch()
    } finally {
      kept.isFetching = false
      kept.isUsed = true
    }
  }

  /** Ends the connection's session, if it has one. */
  end(connection: object): void {
    const kept = this.#kept.get(connection)
    if (kept === undefined) return
    this.#kept.delete(connection)
    this.#usedBytes -= kept.sizeBytes
    this.#onResize(this.#usedBytes)
    void inTurns(kept.session.ending())
    if (this.#kept.size > 0) return
    clock.clear(this.#idleTimer)
    this.#idleTimer = undefined
  }

  /** Ends the sessions that no fetch has used since the last call. A timer calls it. */
  endIdle(): void {
    for (const [connection, kept] of this.#kept) {
      if (!kept.isUsed && !kept.isFetching) this.end(connection)
      kept.isUsed = false
    }
  }
}
