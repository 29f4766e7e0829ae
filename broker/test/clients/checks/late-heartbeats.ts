/**
 * Goal: a partition moves although the answer that takes it from its member comes late. librdkafka
 * waits for one interval of heartbeats, and then does not ask for that answer again.
 * Method: a proxy holds back the member's answers while a second member joins.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../../../test/support/free-ports.ts'
import { Broker } from '../../../src/index.ts'
import { sendTo } from '../../groups/consumer/calls.ts'
import { ConsumerMember } from '../../groups/consumer/consumer-member.ts'
import type { Client, ConsumerProtocol } from '../client.ts'
import { skipOf } from '../clients.ts'
import { GroupMember } from '../group-member.ts'
import { LossyProxy } from '../lossy-proxy.ts'

const HEARTBEAT_MS = 500
/** librdkafka looks for late answers once a second. */
const STALL_MS = 2 * HEARTBEAT_MS + 2000

export function testLateHeartbeats(clients: readonly Client[]): void {
  test('members whose heartbeat is answered late', { concurrency: true }, async t => {
    await Promise.all(
      clients.map(client => {
        const { name, consumerProtocol } = client
        const options = { skip: skipOf(client), timeout: 60_000 }
        return consumerProtocol && t.test(name, options, t => check(consumerProtocol, t.signal))
      }),
    )
  })
}

async function check(protocol: ConsumerProtocol, signal: AbortSignal): Promise<void> {
  const [port] = await freePorts(1)
  await using proxy = await LossyProxy.open(port)
  await using broker = await Broker.start({
    ...{ listen: { port }, advertise: { host: '127.0.0.1', port: proxy.port } },
    ...{ topics: { t: { partitions: 4 } }, consumerHeartbeatMs: HEARTBEAT_MS },
  })
  await using first = new GroupMember(protocol.memberCommand(broker.address, 't', 'g'), [])
  await first.has(4)
  // The member must report before the stall: repeating a report would hide the fault.
  await sleep(2 * HEARTBEAT_MS)

  const second = new ConsumerMember(sendTo(`127.0.0.1:${port}`), 'second')
  {
    using _stall = proxy.stall()
    await second.beat()
    await sleep(STALL_MS)
  }
  while (second.partitions.length === 0) {
    await sleep(20, null, { signal })
    await second.beat()
  }
  assert.equal(second.partitions.length, 2)
  await first.has(2)
}
