/** Changes and descriptions of topics. A change resolves with its error code. */
import assert from 'node:assert/strict'
import { ERROR } from '../src/protocol/errors.ts'
import type { WireClient } from './support/wire-client.ts'

const TOPIC_RESOURCE = 2
const SET_FOR_TOPIC = 1
const SET = 0
const TIMEOUT = { timeoutMs: 30_000, validateOnly: false }

export type Caller = Pick<WireClient, 'call'>

export interface TopicState {
  readonly name: string
  readonly topicId: string
  readonly partitions: number
  /** Those that were set for this topic. */
  readonly configs: Readonly<Record<string, string | null>>
}

export async function create(
  client: Caller,
  name: string,
  numPartitions: number,
  configs: Readonly<Record<string, string>> = {},
): Promise<number> {
  const texts = Object.entries(configs).map(([name, value]) => ({ name, value }))
  const topic = { name, numPartitions, replicationFactor: 1, assignments: [], configs: texts }
  const { topics } = await client.call('CreateTopics', 7, { topics: [topic], ...TIMEOUT })
  return topics[0].errorCode
}

export async function grow(client: Caller, name: string, count: number): Promise<number> {
  const topics = [{ name, count, assignments: null }]
  const { results } = await client.call('CreatePartitions', 3, { topics, ...TIMEOUT })
  return results[0].errorCode
}

export async function configure(
  client: Caller,
  resourceName: string,
  name: string,
  value: string,
): Promise<number> {
  const configs = [{ name, configOperation: SET, value }]
  const resources = [{ resourceType: TOPIC_RESOURCE, resourceName, configs }]
  const request = { resources, validateOnly: false }
  const { responses } = await client.call('IncrementalAlterConfigs', 1, request)
  return responses[0].errorCode
}

export async function remove(client: Caller, name: string): Promise<number> {
  const request = { topics: [], topicNames: [name], timeoutMs: TIMEOUT.timeoutMs }
  const { responses } = await client.call('DeleteTopics', 5, request)
  return responses[0].errorCode
}

/** All topics, in the order of their names. */
export async function describeTopics(client: Caller): Promise<TopicState[]> {
  const { topics } = await client.call('Metadata', 12, {
    ...{ topics: null, allowAutoTopicCreation: false },
    ...{ includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false },
  })
  const { results } = await client.call('DescribeConfigs', 4, {
    resources: topics.map(({ name }) => ({
      ...{ resourceType: TOPIC_RESOURCE, resourceName: name ?? '', configurationKeys: null },
    })),
    ...{ includeSynonyms: false, includeDocumentation: false },
  })
  const states = results.map(({ errorCode, resourceName, configs }): TopicState => {
    const topic = topics.find(({ name }) => name === resourceName)
    assert.ok(topic !== undefined && errorCode === ERROR.NONE, `${resourceName}: ${errorCode}`)
    const own = configs.filter(({ configSource }) => configSource === SET_FOR_TOPIC)
    return {
      ...{ name: resourceName, topicId: topic.topicId, partitions: topic.partitions.length },
      configs: Object.fromEntries(own.map(({ name, value }) => [name, value])),
    }
  })
  return states.sort((a, b) => (a.name < b.name ? -1 : 1))
}
