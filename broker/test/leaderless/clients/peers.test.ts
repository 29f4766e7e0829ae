/**
 * Goal: through the faults and crashes of leaderless brokers, Java and a current librdkafka write
 * each record once and in order, and never stop.
 * Method: cases.ts and crashes.ts, with the clients of `npm run dev -- clients:install`.
 * @slow
 * @release
 */
import { test } from 'node:test'
import { CONFLUENT, JAVA, javaProgram, PEER_PYTHON } from '../../clients/peers/peer-clients.ts'
import { skipFor } from '../../peers.ts'
import { KAFKAJS, librdkafkaOf } from './clients.ts'
import { runCrashes } from './crashes.ts'
import type { Client } from './driver.ts'
import { runCases } from './run-cases.ts'

const java: Client = { kind: 'java', command: javaProgram('DrivenJava') }
const librdkafka = librdkafkaOf(PEER_PYTHON)
const skip = skipFor(JAVA.whyMissing ?? CONFLUENT.whyMissing)

test('Java', { concurrency: true, skip }, t => runCases(t, java))

test('librdkafka', { concurrency: true, skip }, t => runCases(t, librdkafka))

test('each broker crashes, and then all', { skip }, () =>
  runCrashes([java, librdkafka, KAFKAJS], [1, 2, 3]),
)
