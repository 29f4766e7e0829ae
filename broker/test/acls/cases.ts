/** For each API, requests with the rights that they need in Apache Kafka. */

import type { ApiName, RequestOf } from '../../src/protocol/apis.ts'
import type { Sketch } from '../../src/protocol/sketch.ts'
import type { OPERATION } from '../../src/security/acls/codes.ts'
import { batchBytes } from '../batches.ts'
import {
  adding,
  begin,
  CONFIGS,
  initProducer,
  join,
  joining,
  LONG_MS,
  type Names,
  type Step,
  subscribe,
  subscribing,
  sync,
} from './stage.ts'
import { ANY_ACL, allow } from './support.ts'

type Subject = 'topic' | 'fresh' | 'groupId' | 'transactionalId'

/**
 * An operation on a resource, and the outcome without it: an error code, or the name that the
 * answer leaves out. Default: the code of that resource's type.
 */
export type Need = readonly [keyof typeof OPERATION, Subject | 'cluster', (number | Subject)?]

export interface Case<N extends ApiName = ApiName> {
  readonly needs: readonly Need[]
  request(names: Names): Sketch<RequestOf<N>>
  readonly steps?: readonly Step[]
  /** Default: all that the broker offers. The request with all rights has the last of them. */
  readonly versions?: readonly [from: number, to: number]
  /** With its rights, the request changes the state. */
  readonly changes?: true
  /** The error code that it gets with its rights. Default: none. */
  readonly code?: number
  /** The request names its topic by the id, which is no secret. */
  readonly isById?: true
}

const IS_TRANSACTIONAL = 0x10
const changes = true
const MEMBER: Need[] = [['READ', 'groupId']]
const TRANSACTION: Need = ['WRITE', 'transactionalId']

function inTopic<P>({ topic, topicId }: Names, partition: P) {
  return { topics: [{ name: topic, topic, topicId, partitions: [partition] }] }
}

function produce(names: Names, bytes: Buffer): Sketch<RequestOf<'Produce'>> {
  const partitionData = [{ index: 0, records: [bytes] }]
  return { acks: -1, topicData: [{ name: names.topic, partitionData }] }
}

const fetch = (names: Names) => inTopic(names, { partition: 0, partitionMaxBytes: 1000 })
const commit = (names: Names) => ({
  ...names,
  ...inTopic(names, { partitionIndex: 0, committedOffset: 1 }),
})
const offsetsOf = ({ groupId }: Names, topics: { name: string }[] | null) => {
  const group = { groupId, topics: topics?.map(one => ({ ...one, partitionIndexes: [0] })) ?? null }
  return { ...group, groups: [group] }
}
const creating = ({ fresh: name }: Names) => ({
  topics: [{ name, numPartitions: 1, replicationFactor: 1 }],
})
const autoCreating = ({ fresh: name }: Names) => ({
  topics: [{ name }],
  allowAutoTopicCreation: true,
})
const deleting = ({ topic: name }: Names) => ({ topics: [{ name }], topicNames: [name] })
const epochs = (names: Names) => inTopic(names, { partition: 0 })

/** @param isChange each case sets a value that no other has set */
function configCases(operation: keyof typeof OPERATION, isChange: boolean) {
  const kinds = [
    ['topic', CONFIGS.TOPIC, 'retention.ms'],
    ['cluster', CONFIGS.BROKER, 'log.retention.ms'],
    ['groupId', CONFIGS.GROUP, 'consumer.session.timeout.ms'],
  ] as const
  return kinds.map(([subject, resourceType, name]) => ({
    needs: [[operation, subject] as const],
    ...(isChange && ({ changes } as const)),
    request(names: Names) {
      const resourceName = subject === 'cluster' ? '' : names[subject]
      const number = Number(/\d+/.exec(names.topic))
      const value = String((subject === 'groupId' ? 50_000 : 10 ** 12) + number)
      return { resources: [{ resourceType, resourceName, configs: [{ name, value }] }] }
    },
  }))
}

/** An API without a case does not compile. */
export const CASES: { readonly [N in ApiName]: readonly Case<N>[] } = {
  Produce: [
    { needs: [['WRITE', 'topic']], changes, request: names => produce(names, batchBytes()) },
    {
      needs: [TRANSACTION, ['WRITE', 'topic']],
      steps: [initProducer],
      versions: [3, 12],
      changes,
      request(names) {
        const { transactionalId, producerId, producerEpoch } = names
        const codec = [IS_TRANSACTIONAL, (records: Buffer) => records] as const
        const bytes = batchBytes({ producerId, producerEpoch, baseSequence: 0, codec })
        return { transactionalId, ...produce(names, bytes) }
      },
    },
  ],
  Fetch: [
    { needs: [['READ', 'topic']], versions: [0, 12], request: fetch },
    { needs: [['READ', 'topic']], versions: [13, 16], isById: true, request: fetch },
  ],
  ListOffsets: [
    { needs: [['DESCRIBE', 'topic']], request: names => inTopic(names, { timestamp: -1 }) },
  ],
  Metadata: [
    { needs: [['DESCRIBE', 'topic']], request: ({ topic }) => ({ topics: [{ name: topic }] }) },
    {
      needs: [['DESCRIBE', 'topic']],
      versions: [12, 12],
      isById: true,
      request: ({ topicId }) => ({ topics: [{ topicId }] }),
    },
    { needs: [['DESCRIBE', 'topic', 'topic']], request: () => ({ topics: null }) },
    {
      needs: [
        ['DESCRIBE', 'fresh'],
        ['CREATE', 'fresh'],
      ],
      changes,
      request: autoCreating,
    },
    {
      needs: [
        ['DESCRIBE', 'fresh'],
        ['CREATE', 'cluster', 29],
      ],
      changes,
      request: autoCreating,
    },
  ],
  OffsetCommit: [{ needs: [...MEMBER, ['READ', 'topic']], changes, request: commit }],
  OffsetFetch: [
    {
      needs: [
        ['DESCRIBE', 'groupId'],
        ['DESCRIBE', 'topic'],
      ],
      request: names => offsetsOf(names, [{ name: names.topic }]),
    },
    {
      needs: [
        ['DESCRIBE', 'groupId'],
        ['DESCRIBE', 'topic', 'topic'],
      ],
      versions: [2, 9],
      request: names => offsetsOf(names, null),
    },
  ],
  FindCoordinator: [
    {
      needs: [['DESCRIBE', 'groupId']],
      request: ({ groupId: key }) => ({ key, coordinatorKeys: [key] }),
    },
    {
      needs: [['DESCRIBE', 'transactionalId']],
      versions: [1, 5],
      request: ({ transactionalId: key }) => ({ key, keyType: 1, coordinatorKeys: [key] }),
    },
  ],
  JoinGroup: [
    { needs: MEMBER, versions: [0, 3], changes, request: joining },
    { needs: MEMBER, versions: [4, 9], code: 79, request: joining },
  ],
  Heartbeat: [{ needs: MEMBER, steps: [join, sync], request: names => names }],
  LeaveGroup: [
    { needs: MEMBER, steps: [join], changes, request: names => ({ ...names, members: [names] }) },
  ],
  SyncGroup: [
    {
      ...{ needs: MEMBER, steps: [join], changes },
      request: names => ({ ...names, protocolType: 'consumer', protocolName: 'range' }),
    },
  ],
  DescribeGroups: [
    { needs: [['DESCRIBE', 'groupId']], request: ({ groupId }) => ({ groups: [groupId] }) },
  ],
  ListGroups: [
    { needs: [['DESCRIBE', 'groupId', 'groupId']], request: () => ({}) },
    { needs: [['DESCRIBE', 'cluster', 'groupId']], request: () => ({}) },
  ],
  // The wire client cannot read the flexible answers of ApiVersions.
  ApiVersions: [{ needs: [], versions: [0, 2], request: () => ({}) }],
  SaslHandshake: [{ needs: [], code: 34, request: () => ({}) }],
  SaslAuthenticate: [{ needs: [], code: 34, request: () => ({}) }],
  DescribeCluster: [{ needs: [], request: () => ({}) }],
  CreateTopics: [
    { needs: [['CREATE', 'fresh']], changes, request: creating },
    { needs: [['CREATE', 'cluster', 29]], changes, request: creating },
    {
      needs: [['CREATE', 'topic']],
      code: 36,
      request: one => creating({ ...one, fresh: one.topic }),
    },
  ],
  DeleteTopics: [
    { needs: [['DELETE', 'topic']], changes, request: deleting },
    { needs: [['DELETE', 'cluster', 29]], changes, request: deleting },
    {
      needs: [['DELETE', 'topic']],
      versions: [6, 6],
      isById: true,
      changes,
      request: ({ topicId }) => ({ topics: [{ topicId }] }),
    },
  ],
  DeleteRecords: [
    { needs: [['DELETE', 'topic']], changes, request: names => inTopic(names, { offset: 1 }) },
  ],
  InitProducerId: [
    { needs: [['IDEMPOTENT_WRITE', 'cluster']], request: () => ({}) },
    { needs: [['WRITE', 'fresh', 31]], request: () => ({}) },
    {
      ...{ needs: [TRANSACTION], changes },
      request: ({ transactionalId }) => ({ transactionalId, transactionTimeoutMs: LONG_MS }),
    },
  ],
  OffsetForLeaderEpoch: [
    { needs: [['DESCRIBE', 'topic']], request: epochs },
    { needs: [['CLUSTER_ACTION', 'cluster', 29]], request: epochs },
  ],
  DescribeAcls: [{ needs: [['DESCRIBE', 'cluster']], request: () => ANY_ACL }],
  CreateAcls: [
    {
      needs: [['ALTER', 'cluster']],
      changes,
      request({ topic, user }) {
        const acl = allow('WRITE', 'TOPIC', topic, { principal: `User:${user}` })
        return { creations: [{ ...acl, resourcePatternType: acl.patternType }] }
      },
    },
  ],
  DeleteAcls: [
    {
      needs: [['ALTER', 'cluster']],
      changes,
      request: ({ user }) => ({ filters: [{ ...ANY_ACL, principalFilter: `User:${user}` }] }),
    },
  ],
  DescribeConfigs: configCases('DESCRIBE_CONFIGS', false),
  AlterConfigs: configCases('ALTER_CONFIGS', true),
  IncrementalAlterConfigs: configCases('ALTER_CONFIGS', true),
  DescribeLogDirs: [
    { needs: [['DESCRIBE', 'cluster', 'topic']], versions: [0, 2], request: () => ({}) },
    { needs: [['DESCRIBE', 'cluster']], versions: [3, 4], request: () => ({}) },
  ],
  CreatePartitions: [
    {
      needs: [['ALTER', 'topic']],
      changes,
      request: ({ topic: name }) => ({ topics: [{ name, count: 2 }] }),
    },
  ],
  DeleteGroups: [
    { needs: [['DELETE', 'groupId']], changes, request: one => ({ groupsNames: [one.groupId] }) },
  ],
  OffsetDelete: [
    {
      needs: [
        ['DELETE', 'groupId'],
        ['READ', 'topic'],
      ],
      changes,
      request: commit,
    },
  ],
  DescribeUserScramCredentials: [{ needs: [['DESCRIBE', 'cluster']], request: () => ({}) }],
  AlterUserScramCredentials: [
    {
      needs: [['ALTER', 'cluster']],
      changes,
      request({ user: name }) {
        const [salt, saltedPassword] = [Buffer.alloc(16, 1), Buffer.alloc(32, 2)]
        return { upsertions: [{ name, mechanism: 1, iterations: 4096, salt, saltedPassword }] }
      },
    },
  ],
  ConsumerGroupHeartbeat: [
    { needs: [...MEMBER, ['DESCRIBE', 'topic']], changes, request: subscribing },
  ],
  ConsumerGroupDescribe: [
    {
      needs: [
        ['DESCRIBE', 'groupId'],
        ['DESCRIBE', 'topic'],
      ],
      steps: [subscribe],
      request: ({ groupId }) => ({ groupIds: [groupId] }),
    },
  ],
  DescribeProducers: [
    {
      needs: [['READ', 'topic']],
      request: ({ topic: name }) => ({ topics: [{ name, partitionIndexes: [0] }] }),
    },
  ],
  ElectLeaders: [
    {
      needs: [['ALTER', 'cluster']],
      code: 84,
      request: ({ topic }) => ({ topicPartitions: [{ topic, partitions: [0] }] }),
    },
  ],
  AlterPartitionReassignments: [
    {
      needs: [['ALTER', 'cluster']],
      request: ({ topic: name }) => ({
        topics: [{ name, partitions: [{ partitionIndex: 0, replicas: [1] }] }],
      }),
    },
  ],
  ListPartitionReassignments: [{ needs: [['DESCRIBE', 'cluster']], request: () => ({}) }],
  DescribeClientQuotas: [{ needs: [['DESCRIBE_CONFIGS', 'cluster']], request: () => ({}) }],
  AlterClientQuotas: [
    {
      needs: [['ALTER_CONFIGS', 'cluster']],
      changes,
      request({ user }) {
        const entity = [{ entityType: 'user', entityName: user }]
        return { entries: [{ entity, ops: [{ key: 'producer_byte_rate', value: 1000 }] }] }
      },
    },
  ],
  DescribeTopicPartitions: [
    { needs: [['DESCRIBE', 'topic']], request: ({ topic: name }) => ({ topics: [{ name }] }) },
    { needs: [['DESCRIBE', 'topic', 'topic']], request: () => ({ responsePartitionLimit: 2000 }) },
  ],
  AddPartitionsToTxn: [
    { needs: [TRANSACTION, ['WRITE', 'topic']], steps: [initProducer], changes, request: adding },
  ],
  AddOffsetsToTxn: [
    { needs: [TRANSACTION, ...MEMBER], steps: [initProducer], changes, request: names => names },
  ],
  EndTxn: [
    { needs: [TRANSACTION], steps: [initProducer, begin], changes, request: names => names },
  ],
  TxnOffsetCommit: [
    {
      needs: [TRANSACTION, ...MEMBER, ['READ', 'topic']],
      steps: [initProducer],
      changes,
      request: commit,
    },
  ],
  DescribeTransactions: [
    {
      needs: [
        ['DESCRIBE', 'transactionalId'],
        ['DESCRIBE', 'topic', 'topic'],
      ],
      steps: [initProducer, begin],
      request: ({ transactionalId }) => ({ transactionalIds: [transactionalId] }),
    },
  ],
  ListTransactions: [
    {
      needs: [['DESCRIBE', 'transactionalId', 'transactionalId']],
      steps: [initProducer],
      request: () => ({}),
    },
  ],
}
