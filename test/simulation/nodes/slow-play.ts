/**
 * A cluster under a slow condition that never ends (slow-conditions.ts). It must make progress:
 *
 *  1. While no member fails, no call fails and no leader changes, also in a burst of writes.
 *  2. A transfer of leadership succeeds, and fails no call.
 *  3. A member that returns catches up, and is sent each entry about once.
 *  4. A leader that fails silently is replaced in time, also under load.
 *  5. Members can be added and removed, and after each event the preferred leaders lead again.
 *  6. Appends and fetches succeed, also on a stateless node, and a wait returns what came during it.
 */
import assert from 'node:assert/strict'
import { FRAME_HEADER_BYTES, FRAME_RAFT } from '../../../src/codec/net/frame-format.ts'
import { Dice } from '../../support/dice.ts'
import { begun } from './fault-play.ts'
import type { SimNode } from './sim-node.ts'
import { type NodeOutcome, type Stage, simulateNodes } from './simulation.ts'
import {
  begin,
  burst,
  everyCall,
  fetches,
  KIND,
  openStateless,
  partitionIn,
  succeed,
  until,
} from './slow-calls.ts'
import { impose, kindOf, type SlowCondition, slowSettings } from './slow-conditions.ts'
import { NO_CUT } from './tcp.ts'

const SCENES = ['calls', 'burst', 'transfer', 'return', 'failover', 'members', 'fetches'] as const
export type Scene = (typeof SCENES)[number]
const FAILURES = ['vanishes', 'loses large packets', 'is mute in one shard'] as const

/** A burst takes at most so long on its links, because a call has 10 s. */
const BURST_MS_MAX = 4000
const BULK_BYTES = 20_000
const MISSED_BYTES = 200_000
const PACKET_BYTES_MAX = 1400

/** @throws SimulationFailure */
export function simulateSlowNodes(
  seed: number,
  scenes: readonly Scene[] = SCENES,
): Promise<NodeOutcome> {
  const kind = kindOf(seed)
  return simulateNodes(seed, slowSettings(new Dice(seed).fork(), kind), async stage => {
    const dice = new Dice(~seed)
    const condition = impose(kind, stage, dice)
    await begun(stage)
    for (const scene of SCENES) {
      // A scene draws the same numbers when it runs alone.
      const play = new SlowPlay(stage, condition, dice.fork())
      if (!scenes.includes(scene)) continue
      stage.trace(
        () => `-- ${scene}: ${JSON.stringify(condition)}, ${stage.tcp.bytesPerMs} bytes/ms`,
      )
      await play[scene]()
      await until(stage, () => stage.calm.unsettled())
    }
    await stage.calm.expectSame()
  })
}

function hasBulkEntries(frame: Uint8Array): boolean {
  return frame[FRAME_HEADER_BYTES] === FRAME_RAFT && frame.length >= BULK_BYTES
}

class SlowPlay implements Record<Scene, () => Promise<void>> {
  readonly #stage: Stage
  readonly #condition: SlowCondition
  readonly #dice: Dice
  readonly #timeoutMs: number

  constructor(stage: Stage, condition: SlowCondition, dice: Dice) {
    this.#stage = stage
    this.#condition = condition
    this.#dice = dice
    this.#timeoutMs = stage.settings.electionTimeoutMs
  }

  async calls(): Promise<void> {
    const stage = this.#stage
    await this.#withoutElections(async () => {
      // The groups enter quiescence, and the first read wakes one.
      await stage.pass(3 * this.#timeoutMs)
      await succeed(stage, 'a read', [this.#leader], async store => {
        const beginMs = stage.queue.nowMs
        await store.records(KIND).get(partitionIn(store, 0), 'none')
        const roundTrips = (stage.queue.nowMs - beginMs) / this.#condition.roundTripMs
        assert.ok(roundTrips <= 2, `it took ${roundTrips} round trips`)
      })
      stage.callersGoOn()
      await stage.pass(this.#timeoutMs)
      stage.callersPause()
      for (const [what, work] of Object.entries(everyCall(0))) {
        await succeed(stage, what, stage.nodes, work)
      }
    })
  }

  async burst(): Promise<void> {
    const [stage, dice] = [this.#stage, this.#dice]
    const writer = dice.pick([this.#leader, dice.pick(stage.nodes)])
    const work = burst(0, this.#burstBytes, dice.pick([4000, 60_000]))
    await this.#withoutElections(async () => {
      // Without other callers, the other groups are quiescent during the burst.
      if (dice.chance(50)) stage.clients.goOn()
      else await stage.pass(2 * this.#timeoutMs)
      await succeed(stage, 'a burst', [writer], work)
    })
  }

  async transfer(): Promise<void> {
    const stage = this.#stage
    const target = this.#follower()
    await this.#withoutFailedCalls(async () => {
      stage.clients.goOn()
      await this.#transfer(0, target)
      await stage.pass(this.#timeoutMs)
    })
  }

  async return(): Promise<void> {
    const [stage, dice] = [this.#stage, this.#dice]
    const [leader, member] = [this.#leader, this.#follower()]
    if (dice.chance(50)) this.#cutOff(member)
    if (stage.tcp.cut === NO_CUT || dice.chance(50)) member.stop('process', 'it lags')
    await succeed(stage, 'writes', [leader], burst(0, MISSED_BYTES, BULK_BYTES))
    if (dice.chance(25))
      await succeed(stage, 'a flush', [leader], store => store.flush({ shard: 0 }))
    await stage.pass(dice.between(0, 8) * this.#timeoutMs)
    let sentBytes = 0
    stage.tcp.onWrite = (to, frame) => {
      if (to === member.id && hasBulkEntries(frame)) sentBytes += frame.length
    }
    stage.tcp.cut = NO_CUT
    stage.queue.after(0, () => member.start())
    const { commit } = this.#led(0).status
    await until(stage, () => {
      // Each read makes the leader send a round of heartbeats.
      begin(stage, leader, store => store.records(KIND).get(partitionIn(store, 0), 'none'))
      assert.ok(sentBytes < 2.5 * MISSED_BYTES, `${sentBytes} bytes were sent for ${MISSED_BYTES}`)
      const match = stage.calm.leaderOf(0)?.status.progress.get(member.id)?.match ?? 0
      return match >= commit ? '' : `node ${member.id} lags`
    })
  }

  async failover(): Promise<void> {
    const [stage, leader] = [this.#stage, this.#leader]
    const failure = this.#dice.pick(FAILURES)
    stage.trace(() => `-- node ${leader.id} ${failure}`)
    stage.clients.goOn()
    const { term } = this.#led(0).status
    const repair = await this.#fail(leader, failure)
    const isCandidate = ({ open }: SimNode): boolean => (open?.clusterNode.node.term(0) ?? 0) > term
    const tookMs = await until(stage, () => (stage.nodes.some(isCandidate) ? '' : 'no election'))
    const limitMs = this.#failoverMsMax
    assert.ok(
      tookMs <= limitMs,
      `a leader ${failure}: an election after ${tookMs} ms, not ${limitMs}`,
    )
    const isNext = (node: SimNode): boolean =>
      node !== leader && node.open?.shards[0].isLeading === true
    await until(stage, () => (stage.nodes.some(isNext) ? '' : 'no new leader'))
    stage.clients.pause()
    repair()
  }

  async members(): Promise<void> {
    const { queue, operators, nodes } = this.#stage
    queue.after(0, () => {
      operators.changeMembers()
      for (const node of nodes) this.#condition.slowDown?.(node)
      operators.calm()
    })
    await this.#stage.pass(1)
  }

  async fetches(): Promise<void> {
    const stage = this.#stage
    const stateless = await openStateless(stage)
    // Meanwhile the node measures its round trips.
    for (const [what, work] of Object.entries(everyCall(1))) {
      await succeed(stage, what, [stateless], work)
    }
    const nodes = [...stage.nodes.filter(({ isGone }) => !isGone), stateless]
    await succeed(stage, 'appends and fetches', nodes, fetches(stage, 0))
  }

  /** The leader of shard 0 fails while it sends a burst. @returns what ends the failure */
  async #fail(leader: SimNode, failure: (typeof FAILURES)[number]): Promise<() => void> {
    const stage = this.#stage
    const isMute = failure === 'is mute in one shard'
    if (isMute && this.#led(1).status.configuration.voters.includes(leader.id)) {
      await this.#transfer(1, leader)
      const transport = leader.open?.clusterNode.members?.context.transport
      assert.ok(transport)
      const { send } = transport
      transport.send = (group, message) => group === 1 && send.call(transport, group, message)
      begin(stage, leader, burst(1, this.#burstBytes, BULK_BYTES))
      return () => Object.assign(transport, { send })
    }
    begin(stage, leader, burst(0, this.#burstBytes, BULK_BYTES))
    if (failure === 'loses large packets') {
      let isSent = false
      stage.tcp.onWrite = (_, frame) => {
        isSent ||= hasBulkEntries(frame)
      }
      stage.tcp.cut = (from, _, bytes) => from === leader.id && bytes > PACKET_BYTES_MAX
      // The burst may first wait for a slow bucket, and until then the leader has not failed.
      // A lost packet does not show a failure, because a closed socket may still retransmit.
      await until(stage, () => (isSent ? '' : 'the burst is not sent'))
    } else {
      await stage.pass(this.#timeoutMs / 2)
      this.#cutOff(leader)
    }
    return () => Object.assign(stage.tcp, { cut: NO_CUT })
  }

  /**
   * A follower waits for up to 1.2 timeouts, and then asks for pre-votes. It waits once more if the
   * first round fails. A busy node counts a late tick once, and so waits longer.
   */
  get #failoverMsMax(): number {
    const { kind, roundTripMs } = this.#condition
    const { heartbeatIntervalMs } = this.#stage.settings
    const slowdown = kind === 'event loop' ? 1 + roundTripMs / 2 / heartbeatIntervalMs : 1
    return slowdown * 2.4 * this.#timeoutMs + 2 * roundTripMs + 3 * heartbeatIntervalMs
  }

  /** On a thin link, so many bytes take several election timeouts to reach all followers. */
  get #burstBytes(): number {
    const { tcp, settings } = this.#stage
    if (!this.#condition.kind.startsWith('thin')) return MISSED_BYTES
    const burstMs = Math.min(BURST_MS_MAX, 4 * this.#timeoutMs)
    return (burstMs * tcp.bytesPerMs) / settings.replicationFactor
  }

  #led(shard: number): NonNullable<ReturnType<Stage['calm']['leaderOf']>> {
    return this.#stage.calm.leaderOf(shard) ?? assert.fail(`nobody leads shard ${shard}`)
  }

  /** The leader of shard 0, in which all scenes play. */
  get #leader(): SimNode {
    return this.#led(0).node
  }

  #follower(): SimNode {
    const { node, status } = this.#led(0)
    const others = status.configuration.voters.filter(id => id !== node.id)
    return this.#stage.nodes[this.#dice.pick(others) - 1]
  }

  #cutOff({ id }: SimNode): void {
    this.#stage.tcp.cut = (from, to) => from === id || to === id
  }

  /** Unlike transferLeadership(), it lets the shard return to its preferred leader soon. */
  #transfer(shard: number, target: SimNode): Promise<void> {
    const node = this.#dice.pick(this.#stage.nodes)
    return succeed(this.#stage, 'a transfer', [node], async () =>
      node.open?.atLeader('transfer', shard, target.id),
    )
  }

  async #withoutFailedCalls(scene: () => Promise<void>): Promise<void> {
    const { clients } = this.#stage
    const before = clients.refused + clients.unknown
    await scene()
    clients.pause()
    await until(this.#stage, () => clients.underWay.at(0)?.what ?? '')
    assert.equal(clients.refused + clients.unknown, before, 'calls have failed')
  }

  async #withoutElections(scene: () => Promise<void>): Promise<void> {
    const { calm, pass } = this.#stage
    const terms = calm.terms()
    await this.#withoutFailedCalls(scene)
    await pass(2 * this.#timeoutMs)
    assert.deepEqual(calm.terms(), terms, 'leaders have changed')
  }
}
