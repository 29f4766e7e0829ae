/** Puts together the health of a node (health/health.ts), and lets it see the Raft messages. */

import { type Logger, SILENT } from '../base/logger.ts'
import { BucketPart } from '../health/bucket-part.ts'
import { Health } from '../health/health.ts'
import { LoopStalls } from '../health/loop-stalls.ts'
import { DiskPart, WorkersPart } from '../health/own-parts.ts'
import { Pace } from '../health/part.ts'
import { RoundTrips } from '../health/round-trips.ts'
import type { DiskLog } from '../log/disk-log.ts'
import type { IncomingRequest } from '../net/context.ts'
import type { PeerTransport } from '../net/transport.ts'
import type { Message } from '../raft/message.ts'
import { answersLeader, asksMember } from '../replication/beats.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { WatchedIo } from '../threads/watched-io.ts'
import type { KnownMembers, MemberList } from './member-book.ts'
import { MEMBER_REQUEST } from './member-requests.ts'
import { Witnesses, type WitnessesOptions } from './witnesses.ts'

/** In election timeouts. A round trip that is far too long must still be measured. */
const PING_TIMEOUT = 30
/** A ping that names no doubting member (witnesses.ts). */
const PLAIN_PING = Uint8Array.of(0)

export interface NodeHealthOptions extends WitnessesOptions {
  readonly clusterId: string
  readonly electionTimeoutMs: number
  readonly tickMs: number
  readonly isStateless?: boolean
  readonly disk: DiskLog
  readonly shards: readonly LocalShard[]
  readonly io: WatchedIo
  /** Undefined in a cluster of one. */
  readonly transport: PeerTransport | undefined
  readonly logger: Logger
  /** Whether this node writes tables to its disk now, which its followers do not. */
  readonly makesTables: () => boolean
  /** See HealthOptions. */
  readonly isCutOff: () => boolean
  readonly onSick: () => void
}

export class NodeHealth extends Health {
  readonly pace: Pace
  readonly workers: WorkersPart
  readonly roundTrips: RoundTrips
  readonly loopStalls: LoopStalls
  readonly #nodeId: number
  readonly #book: KnownMembers
  readonly #witnesses: Witnesses | undefined
  #watched: MemberList | undefined

  constructor(options: NodeHealthOptions) {
    const { clusterId, nodeId, transport, book, logger, isCutOff, onSick } = options
    const { electionTimeoutMs, tickMs } = options
    const pace = new Pace(electionTimeoutMs, tickMs)
    const others = transport && new Witnesses(options, transport, pace)
    const workers = new WorkersPart(options.shards, pace)
    const disk = new DiskPart(
      options.disk,
      pace,
      () => others !== undefined && !options.makesTables(),
    )
    // Stateless nodes share their scratch keys, or each killed one could leave its own behind.
    const owner = options.isStateless ? 0 : nodeId
    // A node that is alone has nobody to compare with, and requests to the bucket cost money.
    const bucket = others ? [new BucketPart(options.io, pace, clusterId, owner)] : []
    super({ pace, parts: [disk, workers, ...bucket], others, logger, isCutOff, onSick })
    this.pace = pace
    this.workers = workers
    this.roundTrips = new RoundTrips(electionTimeoutMs, logger, async member =>
      transport?.request(member, MEMBER_REQUEST.ping, PLAIN_PING, PING_TIMEOUT * pace.unitMs),
    )
    // A node that is alone loses nothing by a stall, so it only counts them.
    this.loopStalls = new LoopStalls(electionTimeoutMs, tickMs, others ? logger : SILENT)
    this.#nodeId = nodeId
    this.#book = book
    this.#witnesses = others
  }

  override tick(): void {
    const { list } = this.#book
    if (list !== this.#watched) {
      this.#watched = list
      const others = list.members.map(({ nodeId }) => nodeId).filter(id => id !== this.#nodeId)
      this.watch(others)
      this.roundTrips.watch(others)
    }
    this.loopStalls.tick()
    this.roundTrips.tick()
    super.tick()
  }

  sent(group: number, message: Message): void {
    if (asksMember(group, message)) this.linkTo(message.to)?.expectAnswer()
  }

  received(peer: number, messages: readonly { group: number; message: Message }[]): void {
    if (messages.some(answersLeader)) this.linkTo(peer)?.answered()
  }

  /** See Witnesses.answer(). */
  async answer(request: IncomingRequest): Promise<Uint8Array> {
    return await (this.#witnesses as Witnesses).answer(request, this)
  }
}
