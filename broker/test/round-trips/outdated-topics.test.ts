/**
 * Goal: offsets that are committed or fetched beside the read of the registry go by its newest state.
 * Method: broker 1 changes topics. The groups' coordinator learns of that only by a request.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, mock, test } from 'node:test'
import { clock } from 'waymark/internal'
import { GroupCoordinator } from '../../src/groups/coordinator.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { offsetFetch } from '../../src/requests/offset-fetch.ts'
import { OPERATION, RESOURCE } from '../../src/security/acls/codes.ts'
import { TopicRegistry } from '../../src/topics/registry.ts'
import { call, commit, committed, create, groupAt, TIMEOUT } from '../cluster/calls.ts'
import { startCluster, until } from '../support/kit.ts'
import { deleteTopic } from '../support/wire-client.ts'
import { PausedTimers } from './paused-timers.ts'

const [LITERAL, DENY] = [3, 2]
const timers = new PausedTimers(clock)
const kit = await startCluster({
  acls: { allowIfNoAcls: true },
  metastore: { shards: 2, cluster: { electionTimeoutMs: 10_000 } },
})
after(() => kit[Symbol.asyncDispose]())
const [admin, coordinator] = kit.cluster.addresses
mock.method(TopicRegistry.prototype, 'poll', async () => {})

/** On a busy machine, the wait for the registry would time out and leave the copy outdated. */
async function patiently<T>(ask: () => Promise<T>): Promise<T> {
  using _ = timers.pause()
  return await ask()
}

/** @returns the name of a new topic, and of a group that has the offset 1 in it */
async function consumed(): Promise<string> {
  const name = await groupAt(kit.cluster, 2, crypto.randomUUID())
  await create(admin, name)
  assert.equal(await patiently(() => commit(coordinator, name, name, 1)), ERROR.NONE)
  return name
}

async function replace(name: string): Promise<void> {
  await deleteTopic(admin, name)
  await create(admin, name)
}

async function commitAll(groupId: string, names: string[], indexes: number[]): Promise<number[]> {
  const partitions = indexes.map(partitionIndex => ({ partitionIndex, committedOffset: 2 }))
  const request = {
    groupId,
    generationIdOrMemberEpoch: -1,
    topics: names.map(name => ({ name, partitions })),
  }
  const { topics } = await patiently(() => call(coordinator, 'OffsetCommit', 7, request))
  return topics.flatMap(topic => topic.partitions.map(({ errorCode }) => errorCode))
}

test('a new topic does not get the offset of a deleted one with its name', TIMEOUT, async t => {
  const name = await consumed()
  await replace(name)
  const fetches = t.mock.method(offsetFetch, 'handle').mock
  const { refreshAfter } = TopicRegistry.prototype
  async function slowly(this: TopicRegistry, ...args: Parameters<typeof refreshAfter>) {
    await until(() => fetches.callCount() > 0)
    await fetches.calls[0].result
    await refreshAfter.apply(this, args)
  }
  t.mock.method(TopicRegistry.prototype, 'refreshAfter', slowly)
  assert.deepEqual(await patiently(() => committed(coordinator, name, name)), { offset: -1 })
})

test('a commit reaches the topic that has replaced the known one', TIMEOUT, async () => {
  const name = await consumed()
  await replace(name)
  assert.deepEqual(await commitAll(name, [name], [0]), [ERROR.NONE])
  assert.deepEqual(await committed(coordinator, name, name), { offset: 2 })
})

test('a commit for a deleted topic is rejected, and makes no group', TIMEOUT, async () => {
  const unused = await groupAt(kit.cluster, 2, 'unused')
  for (const groupId of [undefined, unused]) {
    const name = await consumed()
    await deleteTopic(admin, name)
    assert.deepEqual(await commitAll(groupId ?? name, [name], [0]), [
      ERROR.UNKNOWN_TOPIC_OR_PARTITION,
    ])
  }
  const { groups } = await call(coordinator, 'DescribeGroups', 4, { groups: [unused] })
  assert.equal(groups[0].groupState, 'Dead')
})

test('a commit is one write, also with a new topic or partition', TIMEOUT, async t => {
  const [kept, replaced] = [await consumed(), await consumed()]
  const writes = t.mock.method(GroupCoordinator.prototype, 'commit').mock
  await replace(replaced)
  assert.deepEqual(await commitAll(kept, [replaced, kept], [0]), [ERROR.NONE, ERROR.NONE])
  await call(admin, 'CreatePartitions', 3, {
    topics: [{ name: kept, count: 2, assignments: null }],
  })
  assert.deepEqual(await commitAll(kept, [kept], [0, 1]), [ERROR.NONE, ERROR.NONE])
  assert.equal(writes.callCount(), 2)
})

test('a commit is not denied by an ACL that was just deleted', TIMEOUT, async () => {
  const name = await consumed()
  const rule = { operation: OPERATION.READ, permissionType: DENY }
  const resource = {
    resourceType: RESOURCE.GROUP,
    resourceName: name,
    resourcePatternType: LITERAL,
  }
  const creations = [{ ...rule, ...resource, principal: 'User:*', host: '*' }]
  await call(coordinator, 'CreateAcls', 2, { creations })
  assert.deepEqual(await commitAll(name, [name], [0]), [ERROR.GROUP_AUTHORIZATION_FAILED])
  const found = {
    resourceTypeFilter: RESOURCE.GROUP,
    resourceNameFilter: name,
    patternTypeFilter: LITERAL,
  }
  await call(admin, 'DeleteAcls', 2, {
    filters: [{ ...rule, ...found, principalFilter: null, hostFilter: null }],
  })
  assert.deepEqual(await commitAll(name, [name], [0]), [ERROR.NONE])
})
