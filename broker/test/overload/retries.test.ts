/**
 * Goal: the ways in which kafkajs and @platformatic/kafka retry cost them no record. They repeat
 * whole requests and stamp each attempt anew, and kafkajs also assigns the partitions anew.
 * Method: for each way, the case of the matrix's rig that it hits hardest, in virtual time.
 * @slow
 * @release
 */
import test from 'node:test'
import { BROKERS, SPREADING_BROKERS } from './brokers.ts'
import { KAFKAJS } from './kafkajs-client.ts'
import { LOAD, PRODUCERS, restampingCase } from './matrix.ts'
import { PLATFORMATIC } from './platformatic-client.ts'
import { expectRules } from './rules.ts'
import { inVirtualTime } from './worlds.ts'

const THIN = { ...LOAD, nodes: 1, link: 'thin' } as const
const KEYLESS = { client: KAFKAJS, producers: PRODUCERS, hasKeys: false }

for (const [name, broker] of Object.entries(BROKERS)) {
  test(`${name} broker: no sequence of a request that is partly stored hides other records`, t =>
    expectRules(t, inVirtualTime, {
      ...THIN,
      broker,
      groups: [{ ...KEYLESS, isIdempotent: true }],
    }))

  for (const client of broker.hasNewRequests ? [KAFKAJS, PLATFORMATIC] : [KAFKAJS]) {
    test(`${name} broker: no retry of ${client.name} waits for its own first attempt`, t =>
      expectRules(t, inVirtualTime, restampingCase(broker, client)))
  }
}

// A send has fewer records than the topic has partitions, so its retry goes to other brokers.
for (const [name, broker] of Object.entries(SPREADING_BROKERS)) {
  test(`${name} broker: kafkajs skips no records when one of three nodes is overloaded`, t =>
    expectRules(t, inVirtualTime, {
      ...{ ...THIN, broker, nodes: 3, records: 4, depthS: 20 },
      groups: [{ ...KEYLESS, producers: 30, isIdempotent: false }],
    }))
}
