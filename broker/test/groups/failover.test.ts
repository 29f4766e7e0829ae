/**
 * The sessions of both protocols begin with a failover, although nobody asks for their groups.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { call, commit, groupAt, TIMEOUT } from '../cluster/calls.ts'
import { sendTo } from './consumer/calls.ts'
import { ConsumerMember } from './consumer/consumer-member.ts'
import { joinRequest } from './fake-group.ts'

const SESSION_MS = 2000

test('dead members are gone a session after their coordinator was killed', TIMEOUT, async () => {
  await using cluster = await Broker.startCluster({
    ...{ topics: { t: {} }, consumerSessionMs: SESSION_MS, groupSessionMs: { min: SESSION_MS } },
  })
  const [classic, consumer] = [await groupAt(cluster, 1, 'old'), await groupAt(cluster, 1, 'new')]
  const addressOf = async (groupId: string): Promise<string> =>
    cluster.addresses[(await cluster.coordinatorOf(groupId)) - 1]
  const join = async (memberId: string): Promise<number> => {
    const fields = { groupId: consumer, instanceId: 'pod' }
    const member = new ConsumerMember(sendTo(await addressOf(consumer)), memberId, fields)
    return (await member.beat()).errorCode
  }
  assert.equal(await join('first'), ERROR.NONE)
  const request = joinRequest({ groupId: classic, sessionTimeoutMs: SESSION_MS })
  const joined = await call(cluster.addresses[0], 'JoinGroup', 3, request)
  const member = { groupId: classic, memberId: joined.memberId, generationId: joined.generationId }
  assert.equal((await call(cluster.addresses[0], 'SyncGroup', 3, member)).errorCode, ERROR.NONE)

  await cluster.kill(1)
  await Promise.all([classic, consumer].map(addressOf))
  await sleep(1.5 * SESSION_MS)
  assert.equal(await join('second'), ERROR.NONE)
  assert.equal(await commit(await addressOf(classic), classic, 't', 1), ERROR.NONE)
})
