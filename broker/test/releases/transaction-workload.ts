/** Fills a released broker for the kept store `transactions`, which transactions.test.ts reads. */
import assert from 'node:assert/strict'
import type { Broker, BrokerOptions } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../src/security/acls/codes.ts'
import { call } from '../cluster/calls.ts'
import { ConsumerMember, settle } from '../groups/consumer/consumer-member.ts'
import { sasl, storeUser } from '../logins/support.ts'
import { withClient } from '../support/wire-client.ts'
import { NEW, offsetOf, WireProducer } from '../transactions/calls.ts'

export const OPTIONS = {
  listeners: [{}, { name: 'logins', sasl: ['SCRAM-SHA-256'] }],
  acls: { superUsers: ['User:ANONYMOUS'] },
  topics: {
    orders: {},
    latest: { configs: { 'cleanup.policy': 'compact' } },
    fast: { configs: { 'waymark.acknowledge': 'log' } },
  },
} as const satisfies BrokerOptions

export interface WrittenTransactions {
  /** The producer `open`, whose transaction has a record in `orders`, and an offset. */
  readonly open: WireProducer['identity']
  /** The last heartbeat of the only member of the group `kitchen`. */
  readonly heartbeat: ConsumerMember['fields']
}

export function memberOf(address: string, fields: Partial<ConsumerMember['fields']>) {
  return new ConsumerMember(one => call(address, 'ConsumerGroupHeartbeat', 1, one), 'cook', fields)
}

/** Upkeep and a flush come after the first half. The user alice may describe only `orders`. */
export async function writeTransactions(
  broker: Broker,
  flush: () => Promise<void>,
): Promise<WrittenTransactions> {
  const { address } = broker
  using old = await WireProducer.start(address, 'old')
  using open = await WireProducer.start(address, 'open', NEW)
  for (const [offset, value] of ['a', 'b'].entries()) {
    for (const isCommit of [true, false]) {
      for (const topic of ['orders', 'fast']) await old.write(topic, isCommit ? value : 'aborted')
      await old.consume('bills', 'orders', isCommit ? offset : 9)
      await old.surely(() => old.end(isCommit))
    }
    if (offset > 0) break
    for (const key of 'xxyx') await broker.produce('latest', [{ key, value: key }])
    await broker.advanceTime(0)
    await flush()
  }
  await open.write('orders', 'c')
  await open.consume('bills', 'orders', 2)
  const member = memberOf(address, { groupId: 'kitchen', subscribedTopicNames: ['orders'] })
  await settle(member)
  await withClient(address, client => storeUser(client, sasl()))
  const acl = {
    ...{ resourceType: RESOURCE.TOPIC, resourceName: 'ord', resourcePatternType: PATTERN.PREFIXED },
    ...{ principal: 'User:alice', host: '*' },
    ...{ operation: OPERATION.DESCRIBE, permissionType: PERMISSION.ALLOW },
  }
  const { results } = await call(address, 'CreateAcls', 3, { creations: [acl] })
  assert.equal(results[0].errorCode, ERROR.NONE)
  assert.equal(await offsetOf(address, 'bills', 'orders'), 'held')
  return { open: open.identity, heartbeat: member.fields }
}
