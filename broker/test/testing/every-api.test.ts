/**
 * Goal: each action of a fault works for each API, and an error has the right form in each version.
 * Method: requests with one element in each list, made from the schemas. The answer must have the
 * code, and name what the request has named.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import fc from 'fast-check'
import { type ApiName, Broker, type FaultOptions } from '../../src/index.ts'
import { APIS } from '../../src/protocol/apis.ts'
import { batchBytes } from '../batches.ts'
import { Peer } from '../network/peer.ts'
import { contentOf, decode, MESSAGES, messageOf } from '../protocol/contents.ts'
import type { WireClient } from '../support/wire-client.ts'
import { CLOSED_CONNECTION, connect } from './support.ts'

const [TOPIC, GROUP, PARTITION, CODE] = ['the-topic', 'the-group', 77, 29]
const FIXED = {
  name: TOPIC,
  topic: TOPIC,
  resourceName: TOPIC,
  resourceType: 2,
  topicNames: [TOPIC],
  topicId: '00000000-0000-0000-0000-000000000000',
  groupId: GROUP,
  groupsNames: [GROUP],
  key: GROUP,
  keyType: 0,
  coordinatorKeys: [GROUP],
  index: PARTITION,
  partition: PARTITION,
  partitionIndex: PARTITION,
  partitionIndexes: [PARTITION],
  acks: 1,
  records: [batchBytes()],
  maxWaitMs: 0,
  // A random epoch would continue a fetch session that does not exist.
  sessionEpoch: 0,
  sessionTimeoutMs: 0,
  validateOnly: true,
  allowAutoTopicCreation: false,
}
/** In these requests, `groups` and `key` mean something else. */
const OWN_FIXED: Partial<Record<ApiName, Record<string, unknown>>> = {
  DescribeGroups: { groups: [GROUP] },
  AlterClientQuotas: { validateOnly: true },
}

/** The answers of these APIs repeat the topics, partitions or groups that they refuse. */
const NAMES_TOPIC =
  /^(Produce|Fetch|ListOffsets|Metadata|OffsetCommit|OffsetForLeaderEpoch|Create(Topics|Partitions)|DeleteTopics|DeleteRecords|.*Configs)$/
const NAMES_PARTITION =
  /^(Produce|Fetch|ListOffsets|OffsetCommit|OffsetForLeaderEpoch|DeleteRecords)$/
const NAMES_GROUP = /^(DescribeGroups|DeleteGroups)$/
/** In these requests a `name` is that of a protocol or a user. */
const WITHOUT_TOPIC = /^JoinGroup$|UserScramCredentials$/

const broker = await Broker.start()
after(() => broker.close())

function requestOf(api: ApiName, version: number): unknown {
  const fixed = OWN_FIXED[api] ?? FIXED
  const content = contentOf(messageOf(api, version, 'request'), fixed, true)
  return fc.sample(content, { numRuns: 1, seed: 1 })[0]
}

/** The wire client cannot read the flexible answers of ApiVersions. */
function versionsOf(api: ApiName): number[] {
  const own = MESSAGES.filter(message => message.api === api && message.kind === 'request')
  return own.map(({ version }) => version).filter(version => api !== 'ApiVersions' || version < 3)
}

function call(client: WireClient, api: ApiName, version: number): Promise<unknown> {
  return client.call(api, version, requestOf(api, version) as never)
}

/** The topic and the group by which a fault must be able to choose the request. */
function subjectsOf(api: ApiName, version: number): { topic?: string; group?: string } {
  const text = JSON.stringify(requestOf(api, version))
  return {
    ...(text.includes(TOPIC) && !WITHOUT_TOPIC.test(api) && { topic: TOPIC }),
    ...(text.includes(GROUP) && { group: GROUP }),
  }
}

for (const api of Object.keys(APIS) as ApiName[]) {
  test(`${api} is refused in each version`, async t => {
    const client = await connect(t, broker)
    for (const version of versionsOf(api)) {
      const subjects = subjectsOf(api, version)
      using _ = broker.fault({ api, ...subjects, error: 'TOPIC_AUTHORIZATION_FAILED' })
      const answer = JSON.stringify(await call(client, api, version))
      const label = `version ${version}: ${answer}`
      assert.ok(answer.includes(`rrorCode":${CODE}`), label)
      if (NAMES_TOPIC.test(api) && subjects.topic) assert.ok(answer.includes(TOPIC), label)
      if (NAMES_PARTITION.test(api)) {
        assert.match(
          answer,
          new RegExp(`:${PARTITION},[^{]*:${CODE}\\b|:${CODE},[^{]*:${PARTITION}`),
        )
      }
      if (NAMES_GROUP.test(api)) assert.ok(answer.includes(GROUP), label)
    }
  })

  test(`${api} is refused after its work, dropped and held`, async t => {
    const version = versionsOf(api).at(-1) ?? 0
    const meet = async (action: FaultOptions): Promise<string> => {
      const client = await connect(t, broker)
      const fault = broker.fault({ api, ...action })
      const [answer] = await Promise.all([call(client, api, version).catch(String), fault.done])
      return JSON.stringify(answer)
    }
    assert.match(await meet({ error: CODE, after: true }), /rrorCode":29/)
    assert.match(await meet({ drop: 'request' }), CLOSED_CONNECTION)
    assert.match(await meet({ drop: 'answer' }), CLOSED_CONNECTION)
    for (const action of [{ delayMs: 1 }, { until: Promise.resolve() }]) {
      assert.match(await meet(action), /^\{(?!.*rrorCode":29)/)
    }
  })
}

test('ApiVersions is refused for its version in the form of version 0', async () => {
  using peer = await Peer.connect(Number(broker.address.split(':')[1]))
  for (const [error, version] of [
    [35, 0],
    [42, 3],
  ]) {
    broker.fault({ error })
    peer.send(Buffer.from('0012000300000007ffff000261023100', 'hex'))
    const answer = (await peer.read()).subarray(4)
    const content = decode(messageOf('ApiVersions', version, 'response'), answer)
    assert.equal((content as { errorCode: number }).errorCode, error)
  }
})
