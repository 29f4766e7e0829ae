/**
 * Goal: in an overload so deep that kafkajs cannot be served within its timeout of 30 s, sends fail,
 * but no acknowledged record is lost, and the link still carries useful bytes.
 * Method: the matrix's rig in virtual time. The link needs 70 s for one send of each producer.
 * @slow
 * @release
 */
import test from 'node:test'
import { BROKERS } from './brokers.ts'
import { KAFKAJS } from './kafkajs-client.ts'
import { expectRules } from './rules.ts'
import { inVirtualTime } from './worlds.ts'

const DEEP = { link: 'thin', records: 4, depthS: 70, loadS: 80, isTooDeep: true } as const
const groups = [true, false].map(isIdempotent => ({
  ...{ client: KAFKAJS, producers: 30, isIdempotent, hasKeys: false },
}))

for (const [name, broker] of Object.entries(BROKERS)) {
  for (const nodes of [1, 3]) {
    test(`${name} broker, ${nodes === 1 ? 'one node' : 'three nodes'}`, t =>
      expectRules(t, inVirtualTime, { ...DEEP, broker, nodes, groups }))
  }
}
