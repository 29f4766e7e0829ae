/**
 * Goal: through the faults of a leaderless broker, kafkajs and Debian's librdkafka write each record
 * once and in order, and never stop.
 * Method: the example's broker, whose uploads and commits cases.ts holds or fails.
 * @slow
 */
import { test } from 'node:test'
import { DEBIAN_LIBRDKAFKA, KAFKAJS, skipWithoutDebian } from './clients.ts'
import { runCases } from './run-cases.ts'

test('kafkajs', { concurrency: true }, t => runCases(t, KAFKAJS))

test("Debian's librdkafka", { concurrency: true, skip: skipWithoutDebian() }, t =>
  runCases(t, DEBIAN_LIBRDKAFKA),
)
