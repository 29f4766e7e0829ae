/**
 * Goal: the client of the workload `start` waits for a coordinator that is loading, and never for a
 * consumer that has stopped.
 * @slow
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { MESSAGE, passMessage } from '../bench/workloads/kafkajs-message.ts'
import { ERROR } from '../src/protocol/errors.ts'
import { startBroker } from './support/kit.ts'

const require = createRequire(import.meta.url)
const KafkajsBroker: { prototype: { joinGroup(): Promise<unknown> } } =
  require('kafkajs/src/broker')
const { createErrorFromCode } = require('kafkajs/src/protocol/error')

test('each attempt to join a loading coordinator has its own connection', async t => {
  await using kit = await startBroker({ groupInitialDelayMs: 0 })
  const { mock } = t.mock.method(
    KafkajsBroker.prototype,
    'joinGroup',
    () => Promise.reject(createErrorFromCode(ERROR.COORDINATOR_LOAD_IN_PROGRESS)),
    { times: 3 },
  )
  assert.equal(await passMessage(kit.broker.address, value => value), MESSAGE)
  assert.equal(new Set(mock.calls.map(call => call.this)).size, 3)
})

test('a consumer that the broker refuses for good fails with the reason', async () => {
  await using kit = await startBroker({ groupSessionMs: { max: 10_000 } })
  await assert.rejects(
    passMessage(kit.broker.address, value => value),
    /session timeout is not within the range/,
  )
})
