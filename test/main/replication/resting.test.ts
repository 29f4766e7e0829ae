/**
 * Goal: quiet groups send no heartbeats and count no ticks, and otherwise behave as before: events
 * wake them, and a dead leader is noticed as early as with heartbeats.
 * Method: three members of one group, which the test gives ticks, messages and beats.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Message } from '../../../src/main/raft/message.ts'
import { NO_GROUPS, Resting } from '../../../src/main/replication/resting.ts'
import { ELECTION_TICKS, SmallCluster } from '../raft/small-cluster.ts'

const GROUP = 0
/** Until a quiet group rests everywhere. */
const QUIET_TICKS: number = ELECTION_TICKS + 2
const WRITE = { kind: 1, payload: Uint8Array.of(1) }

class RestingCluster extends SmallCluster {
  /** By member, from 0 on; none: all ticks and heartbeats are as Raft wants them. */
  readonly resting: readonly Resting[]
  /** Beats to these are lost. */
  readonly deaf = new Set<number>()

  constructor(rests = true) {
    super(3)
    this.resting = (rests ? this.groups : []).map((core, i) => {
      const step = (_: number, message: Message): unknown => core.step(message)
      const options = { nodeId: i + 1, electionTicks: ELECTION_TICKS, cores: [core], step }
      return new Resting({ ...options, send: () => assert.fail('the test carries the beats') })
    })
    this.elect(1)
  }

  override deliver(messages: readonly Message[]): void {
    for (const message of messages) {
      const isHeard = !this.cut.has(message.from) && !this.cut.has(message.to)
      if (isHeard) this.resting[message.to - 1]?.onMessage(GROUP, message)
      super.deliver([message])
    }
  }

  wake(member: number): void {
    this.resting[member - 1]?.wake(GROUP)
  }

  /** All members tick, and what follows is done. */
  pass(ticks: number): void {
    for (let i = 0; i < ticks; i++) {
      for (const id of [1, 2, 3]) {
        const resting = this.resting.at(id - 1)
        this.tick(id, resting === undefined ? 1 : (resting.tick().get(GROUP) ?? 0))
        this.settle()
        for (const [to, groups] of resting?.beats() ?? []) this.#beat(id, to, groups)
        this.settle()
      }
    }
  }

  #beat(from: number, to: number, groups: Uint8Array): void {
    if (this.cut.has(from) || this.cut.has(to) || this.deaf.has(to)) return
    this.resting[from - 1].answered(to, this.resting[to - 1].hear(from, groups))
  }

  /** What is sent in so many ticks. */
  sentIn(ticks: number): string[] {
    this.sent.length = 0
    this.pass(ticks)
    return this.sent.map(({ type }) => type)
  }

  get leaders(): number[] {
    return [1, 2, 3].filter(id => !this.cut.has(id) && this.group(id).role === 'leader')
  }
}

test('a quiet group rests, wakes for a write, and rests again', () => {
  const cluster = new RestingCluster()
  assert.ok(cluster.sentIn(QUIET_TICKS).includes('heartbeat'))
  assert.deepEqual(cluster.sentIn(100), [])
  cluster.wake(1)
  cluster.group(1).propose([WRITE])
  cluster.settle()
  assert.deepEqual(
    cluster.groups.map(({ commit }) => commit),
    [3, 3, 3],
  )
  assert.ok(cluster.sentIn(QUIET_TICKS).includes('heartbeat'))
  assert.deepEqual(cluster.sentIn(100), [])
  assert.deepEqual(
    cluster.groups.map(({ term }) => term),
    [1, 1, 1],
  )
})

test('a dead leader is replaced after as many ticks as with heartbeats', () => {
  const ticksOf = (cluster: RestingCluster, before: number): number => {
    cluster.pass(before)
    cluster.cut.add(1)
    for (let ticks = 1; ticks < 100; ticks++) {
      cluster.pass(1)
      if (cluster.leaders.length === 1) return ticks
    }
    return assert.fail('nobody leads')
  }
  for (const before of [1, QUIET_TICKS, 3 * QUIET_TICKS]) {
    const expected = ticksOf(new RestingCluster(false), before)
    assert.equal(ticksOf(new RestingCluster(), before), expected)
  }
})

test('a leader whose beats are not answered wakes, and steps down without a quorum', () => {
  const cluster = new RestingCluster()
  cluster.pass(2 * QUIET_TICKS)
  cluster.cut.add(3)
  assert.ok(!cluster.sentIn(ELECTION_TICKS - 1).includes('heartbeat'))
  assert.ok(cluster.sentIn(2).includes('heartbeat'))
  assert.deepEqual(cluster.leaders, [1])
  cluster.cut.add(2)
  cluster.pass(3 * ELECTION_TICKS)
  assert.deepEqual(cluster.leaders, [])
})

test('two beats that are lost change nothing; a member that misses all has heartbeats again', () => {
  const cluster = new RestingCluster()
  cluster.pass(2 * QUIET_TICKS)
  cluster.deaf.add(2)
  assert.deepEqual(cluster.sentIn(2), [])
  assert.ok(cluster.sentIn(ELECTION_TICKS).includes('heartbeat'))
  cluster.deaf.clear()
  cluster.pass(2 * QUIET_TICKS)
  assert.deepEqual(cluster.sentIn(100), [])
  assert.equal(cluster.group(1).term, 1)
})

test('a beat counts only for followers of its sender that have everything committed', () => {
  const cluster = new RestingCluster()
  cluster.pass(2 * QUIET_TICKS)
  const [, second, third] = cluster.resting
  const named = Uint8Array.of(1)
  // Node 3 leads nothing, as after its restart; a set that names no group is agreed to.
  assert.deepEqual(second.hear(3, named), named)
  assert.deepEqual(second.hear(3, Uint8Array.of(0)), NO_GROUPS)
  // Node 1 hears that the group is awake elsewhere.
  cluster.resting[0].answered(2, named)
  assert.ok(cluster.sentIn(1).includes('heartbeat'))
  // An entry that is not committed: the next beat may come before the one that commits it.
  cluster.cut.add(2)
  cluster.wake(1)
  cluster.group(1).propose([WRITE])
  cluster.deliver(cluster.turn(1))
  assert.deepEqual(third.hear(1, named), named)
})

test('members count their ticks again as soon as a beat does not name the group', () => {
  const cluster = new RestingCluster()
  cluster.pass(2 * QUIET_TICKS)
  const [, second] = cluster.resting
  assert.equal(second.tick().size, 0)
  second.hear(1, Uint8Array.of(0))
  assert.equal(second.tick().get(GROUP), 1)
})
