/**
 * Failovers in virtual time: three nodes of the production driver (raft-node.ts) with many groups
 * each. The node that leads most of them stops; how long is each group without a leader that
 * commits? Nothing here depends on how busy this machine is.
 */
import assert from 'node:assert/strict'
import { DiskLog } from '../../../src/main/log/disk-log.ts'
import { EMPTY_CONF_STATE } from '../../../src/main/raft/configuration.ts'
import { BEAT_GROUP } from '../../../src/main/replication/beats.ts'
import { GroupLog } from '../../../src/main/replication/group-log.ts'
import { type GroupOwner, RaftNode } from '../../../src/main/replication/raft-node.ts'
import { Dice } from '../../support/dice.ts'
import { FakeDisk } from '../../support/fake-disk.ts'
import { Host } from '../nodes/host.ts'
import { type Packet, Peers, type Wire } from '../nodes/peers.ts'
import { VirtualTime } from '../nodes/virtual-time.ts'
import { EventQueue } from './event-queue.ts'
import { Network } from './network.ts'
import { NO_TRACE } from './trace.ts'

export interface FailoverSettings {
  readonly nodes: number
  /** Of each group. */
  readonly voters: number
  readonly groups: number
  /**
   * killed: the system closes the connections of the process, and the others notice. silent: the
   * computer is gone, and nobody is told.
   */
  readonly end: 'killed' | 'silent'
  /** The event loops of the others stand still again and again, for up to this long. */
  readonly stallMsMax: number
  /** A message takes up to this long. */
  readonly latencyMs: number
  /** The groups rest when it happens (resting.ts). */
  readonly isIdle: boolean
}

/** Of each group that the stopped node led. */
export interface Failover {
  /** From the end of the leader to the first commit of another one. */
  readonly tookMs: number
  /** Terms that were begun for it; more than one: an election had no winner. */
  readonly terms: number
}

/** Of all groups that have lost their leader in some failovers. */
export interface FailoverStatistics {
  readonly groups: number
  readonly medianMs: number
  readonly mostMs: number
  /** Elections that had no winner. */
  readonly lostElections: number
  /** Groups that took longer than two election timeouts (2 s). */
  readonly late: number
}

const TICK_MS = 100
const ELECTION_TICKS = 8
const STARTED_MS_MAX = 20_000
const TAKEN_OVER_MS_MAX = 20_000
const LOOK_MS = 50
const PAGE_BYTES = 4096
const SEGMENT_BYTES = 1_048_576

const LATE_MS = 2000
const IDLE_MS = 2000

const nothing = (): void => {}

/** One failover for each seed from `from` on. */
export async function failovers(
  from: number,
  count: number,
  settings: FailoverSettings,
): Promise<FailoverStatistics> {
  const all: Failover[] = []
  for (let seed = from; seed < from + count; seed++) all.push(...(await failover(seed, settings)))
  const tookMs = all.map(one => one.tookMs).sort((a, b) => a - b)
  return {
    groups: all.length,
    medianMs: Math.round(tookMs[tookMs.length >> 1]),
    mostMs: Math.round(tookMs[tookMs.length - 1]),
    lostElections: all.reduce((sum, { terms }) => sum + terms - 1, 0),
    late: tookMs.filter(ms => ms > LATE_MS).length,
  }
}

export async function failover(seed: number, settings: FailoverSettings): Promise<Failover[]> {
  const dice = new Dice(seed)
  const queue = new EventQueue()
  const time = new VirtualTime(queue, dice.fork())
  const nodes: FailoverNode[] = []
  const network = new Network<Packet>(queue, dice.fork(), packet => {
    const { host, peers } = nodes[packet.to - 1]
    host.run(() => peers?.receive(packet))
  })
  network.weather.latencyMs = settings.latencyMs
  let connections = 0
  let messages = 0
  const wire: Wire = {
    send: packet => network.send(packet),
    isUp: id => nodes[id - 1].host.isUp,
    lifeOf: id => nodes[id - 1].host.life,
    connects: () => true,
    nextConnection: () => ++connections,
    beats: 0,
    directReads: 0,
  }
  for (let id = 1; id <= settings.nodes; id++) {
    const host = new Host({ id, queue, time, trace: NO_TRACE, skewMs: 0 })
    const onMessage = (): void => {
      messages++
    }
    nodes.push(new FailoverNode(host, wire, dice.fork(), settings, onMessage))
  }
  const pass = (forMs: number): Promise<void> => time.runUntil(queue.nowMs + forMs, nothing)
  const groups = Array.from({ length: settings.groups }, (_, group) => group)
  const leaderOf = (group: number): FailoverNode | undefined =>
    nodes.find(({ host, node }) => host.isUp && node?.isLeader(group))

  time.install()
  try {
    for (const node of nodes) queue.after(dice.between(0, TICK_MS), () => node.start())
    while (!groups.every(leaderOf)) {
      assert.ok(queue.nowMs < STARTED_MS_MAX, 'the groups have no leaders')
      await pass(LOOK_MS)
    }
    for (const { host, peers } of nodes) {
      for (const other of nodes) if (other.host !== host) peers?.noticed(other.host.id)
    }
    await pass((settings.isIdle ? IDLE_MS : 2 * TICK_MS) + dice.between(0, TICK_MS))
    const before = messages
    await pass(TICK_MS)
    if (settings.isIdle) assert.equal(messages, before, 'Raft messages of groups that rest')
    const countOf = (node: FailoverNode): number => groups.filter(g => leaderOf(g) === node).length
    const lost = nodes.reduce((most, node) => (countOf(node) > countOf(most) ? node : most))
    const led = groups.filter(group => leaderOf(group) === lost)
    const termsBefore = led.map(group => lost.node?.term(group) ?? 0)
    const stoppedAtMs = queue.nowMs
    lost.host.stop()
    const others = nodes.filter(node => node !== lost)
    if (settings.end === 'killed') for (const { peers } of others) peers?.noticed(lost.host.id)
    if (settings.stallMsMax > 0) for (const node of others) node.stall()
    const committedAt = (group: number, term: number): number =>
      Math.min(...others.map(node => node.committedAt(group, term)))
    while (
      !led.every((group, i) => committedAt(group, termsBefore[i]) < Number.POSITIVE_INFINITY)
    ) {
      assert.ok(queue.nowMs < stoppedAtMs + TAKEN_OVER_MS_MAX, 'a group has no leader any more')
      await pass(LOOK_MS)
    }
    return led.map((group, i) => ({
      tookMs: committedAt(group, termsBefore[i]) - stoppedAtMs,
      terms: Math.max(...others.map(({ node }) => node?.term(group) ?? 0)) - termsBefore[i],
    }))
  } finally {
    time.uninstall()
    for (const { host } of nodes) host.stop()
  }
}

class FailoverNode {
  readonly host: Host
  readonly #wire: Wire
  readonly #dice: Dice
  readonly #settings: FailoverSettings
  readonly #onMessage: () => void
  node: RaftNode | undefined
  peers: Peers | undefined
  /** By group: when it first committed an entry of its own as the leader, and the term. */
  readonly #commits: { term: number; atMs: number }[][]

  constructor(
    host: Host,
    wire: Wire,
    dice: Dice,
    settings: FailoverSettings,
    onMessage: () => void,
  ) {
    this.#onMessage = onMessage
    this.host = host
    this.#wire = wire
    this.#dice = dice
    this.#settings = settings
    this.#commits = Array.from({ length: settings.groups }, () => [])
  }

  start(): void {
    this.host.start()
    this.host.run(() => {
      void this.#open()
    })
  }

  async #open(): Promise<void> {
    const { groups, nodes, voters: size } = this.#settings
    const { id } = this.host
    const files = new FakeDisk(PAGE_BYTES, (_, done) => {
      this.host.later(this.#dice.between(0.1, 4), done)
    })
    const disk = await DiskLog.open({
      ...{ directory: '', durability: 'fsync', files, segmentBytesMax: SEGMENT_BYTES },
      onFatal: error => assert.fail(error),
    })
    const logs = Array.from({ length: groups }, (_, group) => {
      const voters = Array.from({ length: size }, (_, i) => 1 + ((group + i) % nodes))
      const configuration = { ...EMPTY_CONF_STATE, voters: voters.sort((a, b) => a - b) }
      return new GroupLog(disk, group, { configuration, commit: 0 }, groups)
    })
    const node = new RaftNode({
      ...{ nodeId: id, disk, logs },
      shards: logs.map(() => '00000000-0000-4000-8000-000000000001'),
      ...{ tickMs: TICK_MS, electionTicks: ELECTION_TICKS, hasLeases: false },
      random: below => this.#dice.below(below),
      others: () => [],
      now: () => performance.now(),
      send: (group, message) => {
        if (group !== BEAT_GROUP) this.#onMessage()
        this.peers?.send(group, message)
      },
      logger: { debug: nothing, info: nothing, warn: nothing, error: nothing },
      onFailure: error => assert.fail(String(error)),
    })
    this.node = node
    const peers = new Peers(this.host, this.#wire, {
      onMessages: (_, messages) => node.receiveAll(messages),
      onRequest: nothing,
      onLink: (peer, isUp) => {
        if (!isUp) node.unreachable(peer)
      },
    })
    this.peers = peers
    peers.setPeers(new Map(Array.from({ length: nodes }, (_, i) => [i + 1, undefined])))
    const owners = logs.map((_, group) => this.#ownerOf(group))
    node.start(owners, [])
  }

  #ownerOf(group: number): GroupOwner {
    return {
      isBehind: false,
      isAwaited: false,
      onCommitted: entries => {
        if (!this.node?.isLeader(group)) return
        this.#commits[group].push({
          term: entries[entries.length - 1].term,
          atMs: performance.now(),
        })
      },
      ...{ onTruncated: nothing, onSnapshot: nothing, onRole: nothing, onLostRows: nothing },
      onRemoved: nothing,
    }
  }

  /** When it committed as the leader of a term after `term`; Infinity: not yet. */
  committedAt(group: number, term: number): number {
    const found = this.#commits[group].find(commit => commit.term > term)
    return found?.atMs ?? Number.POSITIVE_INFINITY
  }

  /** From now on its event loop stands still again and again. */
  stall(): void {
    const { stallMsMax } = this.#settings
    const dice = this.#dice
    this.host.pause()
    setTimeout(
      () => {
        this.host.goOn()
        setTimeout(() => this.stall(), dice.between(0, stallMsMax))
      },
      dice.between(0, stallMsMax),
    )
  }
}
