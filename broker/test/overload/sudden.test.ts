/**
 * Goal: kafkajs loses no acknowledged record when a healthy link suddenly becomes thin, although
 * the broker has by then taken far more than it can upload within the client's timeout.
 * Method: the matrix's rig in virtual time. The link needs 70 s for one send of each producer.
 * @slow
 * @release
 */
import test from 'node:test'
import { SPREADING_BROKERS } from './brokers.ts'
import { KAFKAJS } from './kafkajs-client.ts'
import { expectRules } from './rules.ts'
import { inVirtualTime } from './worlds.ts'

const LOAD = { link: 'thin', nodes: 3, records: 4, depthS: 70, loadS: 200 } as const
const groups = [true, false].map(isIdempotent => ({
  ...{ client: KAFKAJS, producers: 30, isIdempotent, hasKeys: false },
}))

for (const [name, broker] of Object.entries(SPREADING_BROKERS)) {
  test(`${name} broker`, t =>
    expectRules(t, inVirtualTime, { ...LOAD, isSudden: true, isTooDeep: true, broker, groups }))
}
