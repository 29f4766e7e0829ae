/**
 * Finds the leaders of shards. Two members exchange the leaders that they know: when they connect
 * or the members change (member-server.ts), when one begins to lead a shard, each second while no
 * leader is known, and more often while a call waits for one. So a node also knows the leaders of
 * shards of which it has no replica.
 */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { clock, microtask, type Timer } from '../../shared/clock.ts'
import { waitUntil } from '../base/waits.ts'
import { networkLimitMs } from '../net/network-limit.ts'
import type { Leader } from '../shard/not-leading.ts'
import type { ClusterContext } from './context.ts'
import { LeaderClient, type Search } from './leader-client.ts'
import { MEMBER_REQUEST } from './member-requests.ts'

/** How often the members are asked at most. */
const SEARCH_MS = 5
/** Then a member may be asked again. Its late answer still counts. */
const ANSWER_MS = 1_000
/** How often the members are asked while no call waits. */
const SOON_MS = 1_000

export class LeaderSearch implements Search {
  /** By shard. */
  readonly clients: readonly LeaderClient[]
  readonly #context: ClusterContext
  /** Members that were asked and have not answered. */
  readonly #asked = new Set<number>()
  #soon: Timer | undefined
  #searchedMs = Number.NEGATIVE_INFINITY
  #isAnnouncing = false
  #isClosed = false

  constructor(context: ClusterContext) {
    this.#context = context
    this.clients = context.shards.map(shard => new LeaderClient(shard, context, this))
  }

  search(): void {
    const now = clock.monotonicMs()
    if (now - this.#searchedMs < SEARCH_MS) return
    this.#searchedMs = now
    for (const member of this.#reachable()) {
      if (this.#asked.has(member)) continue
      this.#asked.add(member)
      void this.exchange(member).finally(() => this.#asked.delete(member))
    }
  }

  /**
   * Asks all members in a second, and again while this node knows no leader of some shard. Call it
   * when an exchange has failed, or when a leader is lost.
   */
  searchSoon(): void {
    if (this.#soon !== undefined || this.#isClosed) return
    this.#soon = clock.setTimeout(() => {
      this.#soon = undefined
      this.search()
      if (this.clients.some(({ leader }) => leader.nodeId === 0)) this.searchSoon()
    }, SOON_MS)
    this.#soon.unref()
  }

  /** This node begins to lead a shard: the others are told, once for all shards of this turn. */
  announce(): void {
    if (this.#isAnnouncing) return
    this.#isAnnouncing = true
    microtask(() => {
      this.#isAnnouncing = false
      // Stateless nodes are only among the callers.
      const callers = this.#context.transport.callers?.keys() ?? []
      for (const peer of new Set([...this.#reachable(), ...callers])) void this.exchange(peer)
    })
  }

  #reachable(): number[] {
    const { nodeId, transport, book } = this.#context
    const members = book.list.members.map(member => member.nodeId)
    return members.filter(member => member !== nodeId && transport.isReachable(member))
  }

  /**
   * Tells a member the leaders that this node knows, and learns those that the member knows.
   * @returns the member's, by shard; undefined if it does not respond
   */
  async exchange(member: number): Promise<Leader[] | undefined> {
    const { transport, callTimeoutMs } = this.#context
    const answer = transport
      .request(member, MEMBER_REQUEST.leaders, this.#known(), callTimeoutMs)
      .then(theirs => this.#learn(member, theirs))
      .catch(() => undefined)
    const dueMs = clock.monotonicMs() + networkLimitMs(ANSWER_MS, this.#context)
    const leaders = (await waitUntil(dueMs, answer, false)) ? await answer : undefined
    // If the connection is gone, they exchange them when they connect again.
    if (leaders === undefined && transport.isReachable(member)) this.searchSoon()
    return leaders
  }

  /** @param theirs the leaders that a member knows. @returns those that this node knows */
  answer(member: number, theirs: Uint8Array): Uint8Array {
    this.#learn(member, theirs)
    return this.#known()
  }

  #known(): Uint8Array {
    const out = new ByteWriter(4 * this.clients.length)
    for (const { leader } of this.clients) {
      out.varint(this.#isClosed ? 0 : leader.nodeId).varint(leader.term)
    }
    return out.take()
  }

  #learn(member: number, theirs: Uint8Array): Leader[] {
    const reader = new ByteReader(theirs, `leaders that node ${member} knows`)
    return this.clients.map(client => {
      const leader = { nodeId: reader.varint(), term: reader.varint() }
      client.heard(leader, member)
      return leader
    })
  }

  /** This node closes, and names no leaders any more: it would name itself. */
  close(): void {
    this.#isClosed = true
    clock.clear(this.#soon)
  }

  /** Why this node cannot reach the members that could lead a shard; '' if it can. */
  whyNone(shard: number): string {
    const { node, nodeId, transport, book } = this.#context
    const voters = node.isMember(shard) ? node.status(shard).configuration.voters : undefined
    const members = voters ?? book.list.members.map(member => member.nodeId)
    const others = members.filter(member => member !== nodeId)
    return others.flatMap(member => transport.whyUnreachable?.(member) ?? []).join('; ')
  }
}
