/**
 * Goal: on a bad link, librdkafka loses no record and makes progress.
 * Method: the matrix in real time (README.md).
 * @slow
 * @release
 */
import { describe, test } from 'node:test'
import { skipWithoutDebian } from '../leaderless/clients/clients.ts'
import { IS_FULL } from './brokers.ts'
import { sideBySide } from './matrix.ts'
import { LIBRDKAFKA } from './program-clients.ts'
import { expectRules } from './rules.ts'
import { inRealTime } from './worlds.ts'

describe('librdkafka', { concurrency: 3, skip: skipWithoutDebian() }, () => {
  for (const [name, given] of sideBySide([LIBRDKAFKA], IS_FULL)) {
    test(name, t => expectRules(t, inRealTime, given))
  }
})
