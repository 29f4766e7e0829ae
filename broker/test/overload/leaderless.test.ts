/**
 * Goal: leaderless topics keep the rules of an overload, also beside a topic with leaders. Both
 * kinds fill one memory budget, and neither starves the other.
 * Method: a few cases of the matrix in virtual time. README.md says how to run all of them.
 * @slow
 */
import test from 'node:test'
import { ALL_BROKERS, ownBroker, TOPICS } from './brokers.ts'
import { KAFKAJS } from './kafkajs-client.ts'
import { allModesOf, LOAD, PRODUCERS, restampingCase } from './matrix.ts'
import { expectRules } from './rules.ts'
import { inVirtualTime } from './worlds.ts'

/** The producers have half as much again in flight, in requests that are small beside it. */
const BUDGET_BYTES = 3 * 1024 * 1024
const THIN = { ...LOAD, link: 'thin', groups: allModesOf([KAFKAJS]) } as const
const CROWD = {
  ...{ ...THIN, nodes: 1, depthS: 18, budgetBytes: BUDGET_BYTES },
  groups: THIN.groups.map(group => ({ ...group, producers: 12 })),
}

test('one of three nodes is overloaded, and has both kinds of topic', t =>
  expectRules(t, inVirtualTime, { ...THIN, nodes: 3, broker: ALL_BROKERS['two-topic'] }))

test('both kinds of topic share a thin link so evenly that hardly a send fails', t =>
  expectRules(t, inVirtualTime, restampingCase(ALL_BROKERS['two-topic'], KAFKAJS)))

test('neither kind of topic takes all the PUTs that a throttling bucket allows', t => {
  const groups = [{ client: KAFKAJS, producers: PRODUCERS, isIdempotent: false, hasKeys: true }]
  const site = { broker: ALL_BROKERS['two-topic'], nodes: 1, link: 'throttled' } as const
  return expectRules(t, inVirtualTime, { ...LOAD, ...site, groups, failedShareMax: 0 })
})

for (const kind of ['leaderless', 'both'] as const) {
  test(`${kind} topics fill the budget of Produce requests, and stay within it`, t => {
    const broker = ownBroker(TOPICS[kind], { pendingBytesMax: BUDGET_BYTES })
    return expectRules(t, inVirtualTime, { ...CROWD, broker })
  })
}

// Most requests wait unread. If one waited beyond its timeout, kafkajs would store it twice.
test('a crowd of four times the budget gets its errors before its timeout', t => {
  const broker = ownBroker(TOPICS.led, { pendingBytesMax: BUDGET_BYTES })
  const deep = { depthS: 48, loadS: 60, isTooDeep: true, hasRefusals: true }
  return expectRules(t, inVirtualTime, { ...CROWD, ...deep, broker })
})
