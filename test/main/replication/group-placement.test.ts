/**
 * Goal: a learner becomes a voter under load if it keeps up, however many entries are on their way.
 * Method: a made-up group, whose log grows by ten entries a millisecond.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_CONF_STATE } from '../../../src/main/raft/configuration.ts'
import {
  GroupPlacement,
  type GroupPlacementOptions,
} from '../../../src/main/replication/group-placement.ts'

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
