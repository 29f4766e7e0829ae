/**
 * Goal: a group reads each message once, while members join, leave, are killed and start again.
 * Method: the members are processes. They commit what they have read before they leave, or join the
 * next generation. Before one is killed, the test waits for that.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Broker } from '../../../src/index.ts'
import { call } from '../../cluster/calls.ts'
import { type Client, type ConsumerProtocol, GROUP_TIMES, type GroupState } from '../client.ts'
import { skipOf } from '../clients.ts'
import { GroupMember, type MemberEvent } from '../group-member.ts'
import { kafkajsClient, produceEvenly, waitForCommits } from '../kafkajs-client.ts'

const PARTITIONS = 4
const MESSAGES = 20

export function testGroups(clients: readonly Client[]): void {
  test('groups of two members', { timeout: 120_000, concurrency: true }, async t => {
    await using broker = await Broker.start({ groupSessionMs: { min: 0 } })
    const { address } = broker
    await Promise.all(
      clients.map((client, i) =>
        t.test(client.name, { skip: skipOf(client) }, () =>
          checkGroup(address, client, `group-${i}`),
        ),
      ),
    )
  })

  test('groups of the consumer protocol', { timeout: 120_000, concurrency: true }, async t => {
    // Some clients do not join again when a slow machine has let their session end.
    await using broker = await Broker.start({ consumerSessionMs: 2 * GROUP_TIMES.session })
    const able = clients.filter(({ consumerProtocol }) => consumerProtocol !== undefined)
    await Promise.all(
      able.map((client, i) =>
        t.test(client.name, { skip: skipOf(client) }, () =>
          checkGroup(broker.address, client, `group-${i}`, client.consumerProtocol),
        ),
      ),
    )
  })
}

/** It fails for a classic group, to which some clients fall back without a word. */
async function describeByWire(address: string, group: string): Promise<GroupState> {
  const { groups } = await call(address, 'ConsumerGroupDescribe', 1, { groupIds: [group] })
  assert.equal(groups[0].errorMessage, null)
  return { state: groups[0].groupState.toLowerCase(), members: groups[0].members.length }
}

/** @param group also the name of its topic @param protocol default: the classic one */
async function checkGroup(
  address: string,
  client: Client,
  group: string,
  protocol?: ConsumerProtocol,
): Promise<void> {
  const { admin = kafkajsClient.admin } = client
  const expectState = async (expected: GroupState): Promise<void> => {
    const calls = protocol ? [describeByWire, protocol.describeGroup] : [admin.describeGroup]
    for (const describe of calls.filter(one => one !== undefined)) {
      assert.deepEqual(await describe(address, group), expected)
    }
  }
  await admin.createTopic(address, group, PARTITIONS)
  const events: MemberEvent[] = []
  const sent: string[] = []
  const join = (): GroupMember => {
    return new GroupMember((protocol ?? client).memberCommand(address, group, group), events)
  }
  const isReceived = ({ name }: MemberEvent): boolean => name === 'received'
  const produceAndWait = async (): Promise<void> => {
    const values = Array.from({ length: MESSAGES }, (_, i) => `${sent.length + i}`)
    sent.push(...values)
    await produceEvenly(address, group, PARTITIONS, values)
    while (events.filter(isReceived).length < sent.length) await sleep(10)
  }

  await using first = join()
  await first.has(4)
  await produceAndWait()

  await using second = join()
  await Promise.all([first.has(2), second.has(2)])
  await produceAndWait()
  await expectState({ state: 'stable', members: 2 })
  await second.leave()
  await first.has(4)
  await produceAndWait()

  await using third = join()
  await Promise.all([first.has(2), third.has(2)])
  await produceAndWait()
  // kcat commits every 5 s.
  await waitForCommits(address, group, group, sent.length)
  await third.kill()
  await first.has(4)
  await produceAndWait()

  await first.leave()
  await expectState({ state: 'empty', members: 0 })
  await using restarted = join()
  await produceAndWait()
  await restarted.leave()

  const received = events.filter(isReceived).map(({ value }) => value)
  assert.deepEqual(received.map(Number).sort(byNumber), sent.map(Number))

  assert.ok((await admin.listGroups(address)).includes(group))
  const deleteGroup = admin.deleteGroup ?? kafkajsClient.admin.deleteGroup
  await deleteGroup(address, group)
  assert.ok(!(await admin.listGroups(address)).includes(group))
}

function byNumber(a: number, b: number): number {
  return a - b
}
