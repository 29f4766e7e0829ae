/** A user sends a request of each API, first without rights, and then under random rules. */
import type { ApiName } from '../../../src/protocol/apis.ts'
import { batchBytes } from '../../batches.ts'
import type { Run } from '../run.ts'
import type { Request } from '../wire.ts'
import { ANY_RULE, CLUSTER, ON, OPERATION, PATTERN, PERMISSION, ruleOn } from './acls.ts'
import { OLDEST } from './batches.ts'
import { createTopic, newTopic, RESOURCE, TIMEOUT_MS, type Topic, UNKNOWN_ID } from './common.ts'
import { firstHeartbeat } from './consumer-groups.ts'
import { joinRequest } from './groups.ts'
import { logInPlainly } from './logins.ts'
import { TIME } from './records.ts'
import { addPartitionsRequest, TRANSACTION_MS, Transactor } from './transactor.ts'

const ROUNDS = 5
/** These need no right. */
type Open = 'ApiVersions' | 'SaslHandshake' | 'SaslAuthenticate'
type Requests = { readonly [N in Exclude<ApiName, Open>]: readonly Request<N>[] }

export async function rights(run: Run): Promise<void> {
  const missing = { name: run.name('missing'), topicId: UNKNOWN_ID, partitions: 1 }
  const topics = [await createTopic(run, 'a'), await createTopic(run, 'b'), missing]
  const producer = new Transactor(run, 'producer', topics[0], false)
  await producer.init()
  const { groupId, identity } = producer
  const offsets = topics.slice(0, 2).map(({ name }) => ({ name, partitions: [{}] }))
  const line = await logInPlainly(run)
  const requests = Object.entries(requestsOf(run, topics, groupId, identity.transactionalId))
  const resources = [
    ...topics.map(({ name }) => [ON.TOPIC, name] as const),
    ...[[ON.GROUP, groupId] as const, [ON.TRANSACTIONAL_ID, identity.transactionalId] as const],
    [ON.CLUSTER, CLUSTER] as const,
  ]
  try {
    for (let round = 0; round < ROUNDS; round++) {
      await run.ask('OffsetCommit', { groupId, topics: offsets })
      for (const [api, some] of requests) {
        // Only versions that can forbid it keep Metadata from creating the missing topic.
        const from = api === 'Metadata' ? 4 : api === 'FindCoordinator' ? 1 : 0
        for (const request of some) await run.ask(api as ApiName, request, { line, from })
      }
      await run.ask('DeleteAcls', { filters: [ANY_RULE] })
      const creations = resources.flatMap(([type, name]) => anyRules(run, type, name))
      await run.ask('CreateAcls', { creations })
    }
  } finally {
    await run.ask('DeleteAcls', { filters: [ANY_RULE] })
  }
}

function anyRules(run: Run, type: number, name: string): ReturnType<typeof ruleOn>[] {
  const { dice } = run
  const percent = dice.pick([10, 30, 70])
  const { ANY, ALL, ...single } = OPERATION
  const operations = dice.chance(15)
    ? [ALL]
    : Object.values(single).filter(() => dice.chance(percent))
  const wider =
    type === ON.CLUSTER
      ? []
      : [
          { resourceName: '*' },
          { resourceName: run.name(''), resourcePatternType: PATTERN.PREFIXED },
        ]
  const variants = [
    ...wider,
    ...[{ principal: 'User:*' }, { principal: 'User:bob' }],
    ...[{ host: '127.0.0.1' }, { host: '127.0.0.2' }],
    { principal: 'User:*', permissionType: PERMISSION.DENY },
  ]
  return [...operations, dice.pick(Object.values(single))].map(operation => ({
    ...ruleOn(type, name, operation),
    ...(dice.chance(25) && dice.pick(variants)),
  }))
}

/** Few of them change anything when they are allowed: the others then fail for another reason. */
function requestsOf(
  run: Run,
  all: readonly Topic[],
  groupId: string,
  transactionalId: string,
): Requests {
  const timeoutMs = TIMEOUT_MS
  const each = <T>(partition: T) =>
    all.map(({ name, topicId }) => ({ name, topic: name, topicId, partitions: [partition] }))
  const named = all.map(({ name }) => ({ name, partitionIndexes: [0] }))
  const topicNames = all.map(({ name }) => name)
  const missing = topicNames.slice(-1)
  const stranger = { groupId, memberId: 'stranger', generationId: 5 }
  const otherProducer = { transactionalId, producerId: 2 ** 40, producerEpoch: 0 }
  const records = [batchBytes({ timestamps: [OLDEST] })]
  const topicData = all.map(({ name }) => ({ name, partitionData: [{ records }] }))
  const resources = [
    ...topicNames.map(resourceName => ({ resourceType: RESOURCE.TOPIC, resourceName })),
    { resourceType: RESOURCE.BROKER, resourceName: '1' },
  ].map(resource => ({ ...resource, configurationKeys: ['cleanup.policy', 'log.cleanup.policy'] }))
  const operations = {
    includeAuthorizedOperations: true,
    includeTopicAuthorizedOperations: true,
    includeClusterAuthorizedOperations: true,
    allowAutoTopicCreation: false,
  }
  const keyOf = (keyType: number, key: string) => ({ keyType, key, coordinatorKeys: [key] })
  const offsetsOf = (topics: typeof named | null) => ({
    groupId,
    topics,
    groups: [{ groupId, topics }],
  })
  const ofBob = { ...ruleOn(ON.GROUP, 'other', OPERATION.READ), principal: 'User:bob' }
  const fromFirst = { topicName: run.name(''), partitionIndex: 0 }
  return {
    Produce: [{ acks: -1, timeoutMs, topicData }],
    Fetch: [{ maxBytes: 1_000_000, topics: each({ partitionMaxBytes: 1_000_000 }) }],
    ListOffsets: [{ replicaId: -1, topics: each({ timestamp: TIME.LATEST }) }],
    OffsetForLeaderEpoch: [{ replicaId: -1, topics: each({ leaderEpoch: 0 }) }],
    DescribeProducers: [{ topics: named }],
    DeleteRecords: [{ timeoutMs, topics: each({}) }],
    Metadata: [null, named].map(topics => ({ topics, ...operations })),
    DescribeTopicPartitions: [
      { topics: named, responsePartitionLimit: 2000 },
      { cursor: fromFirst, responsePartitionLimit: 1 },
    ],
    CreateTopics: [
      { topics: topicNames.map(name => newTopic(name)), timeoutMs, validateOnly: true },
    ],
    CreatePartitions: [
      { topics: named.map(({ name }) => ({ name, count: 2 })), timeoutMs, validateOnly: true },
    ],
    DeleteTopics: [{ topicNames: missing, topics: missing.map(name => ({ name })), timeoutMs }],
    DescribeConfigs: [{ resources }],
    AlterConfigs: [{ resources, validateOnly: true }],
    IncrementalAlterConfigs: [{ resources, validateOnly: true }],

    FindCoordinator: [keyOf(0, groupId), keyOf(1, transactionalId)],
    JoinGroup: [{ ...joinRequest(groupId), sessionTimeoutMs: 1 }],
    SyncGroup: [{ ...stranger, protocolType: 'consumer', protocolName: 'range' }],
    Heartbeat: [stranger],
    LeaveGroup: [{ ...stranger, members: [stranger] }],
    ConsumerGroupHeartbeat: [
      { ...firstHeartbeat(groupId, 'stranger', topicNames.slice(0, 1)), serverAssignor: 'other' },
    ],
    OffsetCommit: [{ groupId, topics: each({ committedOffset: 1 }) }],
    OffsetFetch: [offsetsOf(named), offsetsOf(null)],
    DescribeGroups: [{ groups: [groupId], ...operations }],
    ConsumerGroupDescribe: [{ groupIds: [groupId], ...operations }],
    ListGroups: [{}],
    OffsetDelete: [{ groupId, topics: each({}).slice(1) }],
    DeleteGroups: [{ groupsNames: [groupId] }],

    InitProducerId: [{}, { transactionalId, transactionTimeoutMs: TRANSACTION_MS }],
    AddPartitionsToTxn: [each(0), each(0).slice(0, 1)].map(topics =>
      addPartitionsRequest(otherProducer, topics),
    ),
    AddOffsetsToTxn: [{ ...otherProducer, groupId }],
    TxnOffsetCommit: [{ ...otherProducer, groupId, topics: each({}) }],
    EndTxn: [otherProducer],
    DescribeTransactions: [{ transactionalIds: [transactionalId] }],
    ListTransactions: [{}],

    DescribeCluster: [operations],
    DescribeLogDirs: [{ topics: each(0) }],
    ElectLeaders: [{ topicPartitions: each(0), timeoutMs }],
    AlterPartitionReassignments: [
      { topics: topicNames.map(name => ({ name, partitions: [{ replicas: [1] }] })), timeoutMs },
    ],
    ListPartitionReassignments: [{ timeoutMs }],
    DescribeClientQuotas: [{}],
    AlterClientQuotas: [{ entries: [{ entity: [{ entityType: 'user', entityName: 'bob' }] }] }],
    CreateAcls: [{ creations: [ofBob] }],
    DescribeAcls: [ANY_RULE],
    DeleteAcls: [{ filters: [{ ...ANY_RULE, resourceNameFilter: 'other' }] }],
    DescribeUserScramCredentials: [{ users: [{ name: run.name('user') }] }],
    AlterUserScramCredentials: [{ deletions: [{ name: run.name('user'), mechanism: 1 }] }],
  }
}
