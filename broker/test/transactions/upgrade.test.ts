/**
 * Goal: transactions begin only when no broker of the cluster runs a release without them.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { call } from '../cluster/calls.ts'
import { Members } from '../cluster/members.ts'
import { MUTANT, mutantOf } from '../moments/mutants.ts'
import { until } from '../support/wire-client.ts'

import { WireProducer } from './calls.ts'

test('a transactional producer waits until the last broker is upgraded', MUTANT, async () => {
  await using members = await Members.open()
  const earlier = mutantOf([/\bFORMAT_LEVEL = 2;/, 'FORMAT_LEVEL = 1;'])
  const [old, ...others] = await Promise.all([
    earlier.start({ metastore: members.metastoreOf(3) }),
    ...[1, 2].map(id => members.start(id)),
  ])
  const [{ address }] = others
  using producer = new WireProducer(address, await idAtOthers(address))
  try {
    for (const { address } of others) {
      const request = { transactionalId: producer.transactionalId, transactionTimeoutMs: 1000 }
      const { errorCode } = await call(address, 'InitProducerId', 1, request)
      assert.ok([ERROR.NOT_COORDINATOR, ERROR.COORDINATOR_NOT_AVAILABLE].some(e => e === errorCode))
      const { transactionStates } = await call(address, 'ListTransactions', 0, {})
      assert.deepEqual(transactionStates, [])
    }
  } finally {
    await old.close()
  }
  await members.start(3)
  await producer.surely(() => producer.init())
  assert.equal(producer.producerEpoch, 0)
})

/** A transactional id whose coordinator is not broker 3. */
async function idAtOthers(address: string): Promise<string> {
  let key = ''
  await until('an upgraded broker coordinates an id', async () => {
    key = crypto.randomUUID()
    const { nodeId } = await call(address, 'FindCoordinator', 3, { key, keyType: 1 })
    return nodeId === 1 || nodeId === 2
  })
  return key
}
