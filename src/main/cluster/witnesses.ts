/** The requests `trial` and `ping` (member-requests.ts), by which members compare their health. */
import type { Trouble } from '../../api.ts'
import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { invalidRequest, MetastoreError } from '../../codec/errors.ts'
import type { Testimony } from '../health/checkup.ts'
import type { Health, Others } from '../health/health.ts'
import type { Pace, Part } from '../health/part.ts'
import type { IncomingRequest } from '../net/context.ts'
import type { PeerTransport } from '../net/transport.ts'
import type { KnownMembers } from './member-book.ts'
import { MEMBER_REQUEST } from './member-requests.ts'

/** On the wire: the position in this list. */
const PARTS: readonly Trouble['part'][] = ['disk', 'worker', 'bucket', 'link']
const [ABSTAINS, FAILED, PASSED] = [0, 1, 2]
const WITNESSES_MAX = 4
/** In units of Pace. */
const TIMEOUT = 2

export class Witnesses implements Others {
  readonly #nodeId: number
  readonly #transport: PeerTransport
  readonly #book: KnownMembers
  readonly #timeoutMs: number

  constructor(nodeId: number, transport: PeerTransport, book: KnownMembers, pace: Pace) {
    this.#nodeId = nodeId
    this.#transport = transport
    this.#book = book
    this.#timeoutMs = TIMEOUT * pace.unitMs
  }

  isReachable(member: number): boolean {
    return this.#transport.isReachable(member)
  }

  pongsFrom(member: number): number {
    return this.#transport.pongsFrom?.(member) ?? 0
  }

  /** @param doubter a member that gets no answer from `member`, which should know that; or 0 */
  async ping(member: number, doubter = 0): Promise<void> {
    // An older member knows no ping, and does not tell a slow link from a cut one.
    if (this.#transport.versionOf(member) === 1) return
    const payload = new ByteWriter(8).varint(doubter).take()
    try {
      await this.#transport.request(member, MEMBER_REQUEST.ping, payload, this.#timeoutMs)
    } catch (error) {
      // A full connection is not cut.
      if ((error as MetastoreError).code !== 'OVERLOADED') throw error
    }
  }

  async ask({ name, nodeId = 0 }: Part): Promise<Testimony> {
    const payload = new ByteWriter(8).u8(PARTS.indexOf(name)).varint(nodeId).take()
    const asked = this.#nearest(nodeId).map(member => this.#askOne(member, payload))
    const answers = (await Promise.all(asked)).filter(answer => answer !== 'abstains')
    return { asked: answers.length, passedMs: answers.filter(answer => answer !== undefined) }
  }

  /** Neighbours in the circle of members share shards with this node, and so its load. */
  #nearest(except: number): number[] {
    const ids = this.#book.list.members.map(({ nodeId }) => nodeId)
    const own = ids.indexOf(this.#nodeId)
    const distanceOf = (member: number): number => {
      const apart = Math.abs(ids.indexOf(member) - own)
      return Math.min(apart, ids.length - apart)
    }
    return ids
      .filter(member => member !== this.#nodeId && member !== except && this.isReachable(member))
      .filter(member => (this.#transport.versionOf(member) ?? 0) >= 2)
      .sort((a, b) => distanceOf(a) - distanceOf(b))
      .slice(0, WITNESSES_MAX)
  }

  async #askOne(member: number, payload: Uint8Array): ReturnType<Health['testify']> {
    const { trial } = MEMBER_REQUEST
    try {
      const answer = await this.#transport.request(member, trial, payload, this.#timeoutMs)
      const reader = new ByteReader(answer, `trial of node ${member}`)
      const outcome = reader.u8()
      if (outcome === ABSTAINS) return 'abstains'
      return outcome === PASSED ? reader.varint() / 1000 : undefined
    } catch (error) {
      // A witness that does not answer has not shown that it is well.
      if (error instanceof MetastoreError) return undefined
      throw error
    }
  }

  /** Answers `trial` or `ping`. */
  async answer({ peer, kind, payload }: IncomingRequest, health: Health): Promise<Uint8Array> {
    const reader = new ByteReader(payload, 'request of a member')
    if (kind === MEMBER_REQUEST.ping) {
      health.linkTo(reader.varint())?.expectAnswer()
      return new Uint8Array(0)
    }
    const [name, nodeId] = [PARTS.at(reader.u8()), reader.varint()]
    if (name === undefined) throw invalidRequest('unknown part')
    // The other end may expect no answer from the peer, and so not notice the cut by itself.
    if (name === 'link') this.ping(nodeId, peer).catch(() => {})
    const tookMs = await health.testify(name, nodeId, this.#timeoutMs)
    if (tookMs === 'abstains') return Uint8Array.of(ABSTAINS)
    if (tookMs === undefined) return Uint8Array.of(FAILED)
    return new ByteWriter(8)
      .u8(PASSED)
      .varint(Math.round(1000 * tookMs))
      .take()
  }
}
