/**
 * Goal: kafkajs and Debian's librdkafka lose, repeat and swap nothing when leaderless brokers crash.
 * Method: three processes, which crashes.ts kills.
 * @slow
 */
import { test } from 'node:test'
import { DEBIAN_LIBRDKAFKA, KAFKAJS, skipWithoutDebian } from './clients.ts'
import { runCrashes } from './crashes.ts'

test('one broker crashes, and then all', { skip: skipWithoutDebian() }, () =>
  runCrashes([KAFKAJS, DEBIAN_LIBRDKAFKA], [1]),
)
