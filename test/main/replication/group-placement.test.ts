/**
 * Goal: a learner becomes a voter under load if it keeps up, however many entries are on their way.
 * An idle group gets its new voters although a leadership transfer fails meanwhile.
 * The voters change only if a majority of the next ones has just acknowledged an entry.
 * Method: a made-up group, whose log grows by ten entries a millisecond; a small cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_CONF_STATE } from '../../../src/main/raft/configuration.ts'
import {
  GroupPlacement,
  type GroupPlacementOptions,
} from '../../../src/main/replication/group-placement.ts'
import { ELECTION_TICKS, SmallCluster } from '../raft/small-cluster.ts'

function isPromoted(lagMs: number): boolean {
  let [nowMs, isProposed] = [10_000, false]
  const configuration = { ...EMPTY_CONF_STATE, voters: [1], learners: [2] }
  const progress = { get: () => ({ isActive: true, match: 10 * (nowMs - lagMs) }) }
  const core = {
    status: () => ({ configuration, progress }),
    get lastIndex() {
      return 10 * nowMs
    },
  }
  const placement = new GroupPlacement({
    ...{ nodeId: 1, core, electionTimeoutMs: 1000, now: () => nowMs },
    propose: () => (isProposed = true),
  } as unknown as GroupPlacementOptions)
  for (; nowMs < 20_000; nowMs += 50) placement.step(2, [1, 2])
  return isProposed
}

test('a far learner becomes a voter, and one that lags by an election timeout does not', () => {
  assert.deepEqual([100, 1200].map(isPromoted), [true, false])
})

for (const ending of ['times out', 'is cancelled']) {
  test(`an idle group leaves its joint configuration after a transfer that ${ending}`, () => {
    const cluster = new SmallCluster(3)
    cluster.elect(1)
    const core = cluster.group(1)
    const target = [1, 2, cluster.join()]
    const placement = new GroupPlacement({
      ...{ nodeId: 1, core, electionTimeoutMs: 1000, now: () => 0 },
      appliedIndex: () => core.status().applied,
      propose: change => core.proposeChange(change),
    })
    // The first step adds the learner, and the second begins the joint configuration.
    placement.step(3, target)
    cluster.settle()
    placement.step(3, target)
    cluster.cut.add(3)
    core.transferLeadership(3)
    cluster.settle()
    assert.deepEqual(core.status().configuration.votersOutgoing, [1, 2, 3])
    if (ending === 'is cancelled') core.transferLeadership(1)
    const { lastIndex } = core
    for (let ticks = 0; ticks < 2 * ELECTION_TICKS; ticks++) {
      cluster.tick(1, 1)
      for (let looks = 0; looks < 3; looks++) placement.step(3, target)
      cluster.settle()
    }
    assert.equal(placement.step(3, target), true)
    assert.deepEqual(core.status().configuration.voters, target)
    assert.equal(core.lastIndex, lastIndex + 2, 'one entry ends it, and one seals it')
  })
}

/** Node 1 leads a small cluster. step() also does all the work that follows. */
function placing(size: number) {
  const cluster = new SmallCluster(size)
  cluster.elect(1)
  const core = cluster.group(1)
  const time = { nowMs: 0 }
  const placement = new GroupPlacement({
    ...{ nodeId: 1, core, electionTimeoutMs: 1000, now: () => time.nowMs },
    appliedIndex: () => core.status().applied,
    propose: change => core.proposeChange(change),
  })
  const step = (target: number[]): unknown => {
    const placed = placement.step(target.length, target)
    cluster.settle()
    return placed
  }
  return { cluster, core, time, step }
}

for (const [size, target, silent] of [
  [3, [1, 3], [3]],
  [3, [3], [3]],
  [5, [1, 3, 4, 5], [4, 5]],
] as [number, number[], number[]][]) {
  test(`${size} voters do not become ${target} while ${silent} is silent`, () => {
    const { cluster, core, time, step } = placing(size)
    const { lastIndex } = core
    for (const id of silent) cluster.cut.add(id)
    step(target)
    for (; time.nowMs < 5000; time.nowMs += 50) assert.deepEqual(step(target), silent)
    assert.equal(core.status().configuration.voters.length, size)
    assert.equal(core.lastIndex, lastIndex + 1, 'one entry asks them, however long they take')
    cluster.cut.clear()
    cluster.tick(1, 1)
    cluster.settle()
    step(target)
    assert.deepEqual(core.status().configuration.voters, target)
  })
}

test('an acknowledgement from an earlier attempt or change does not count', () => {
  const { cluster, core, time, step } = placing(4)
  step([1, 2])
  time.nowMs += 1000
  cluster.cut.add(2)
  assert.deepEqual([step([1, 2]), step([1, 2])], [false, [2]])
  cluster.cut.clear()
  cluster.tick(1, 1)
  while (step([1, 2, 3]) !== true) time.nowMs++
  cluster.cut.add(3)
  assert.deepEqual([step([1, 3]), step([1, 3])], [false, [3]])
  assert.deepEqual(core.status().configuration.voters, [1, 2, 3])
})

test('the wait for a learner does not hide that the next voters lack a majority', () => {
  const { cluster, core, time, step } = placing(3)
  const learner = cluster.join()
  cluster.cut.add(3)
  step([3, learner])
  const answers = new Set()
  for (let ticks = 0; ticks < 5 * ELECTION_TICKS; ticks++, time.nowMs += 100) {
    // The step comes before the responses to the tick's heartbeats.
    cluster.tick(1, 1)
    const placed = step([3, learner])
    answers.add(Array.isArray(placed) && placed.includes(3))
  }
  assert.deepEqual([...answers], [true])
  assert.deepEqual(core.status().configuration.voters, [1, 2, 3])
})
