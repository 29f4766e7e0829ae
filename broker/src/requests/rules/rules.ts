/**
 * The rule of each API: the rights that it needs, as in Apache Kafka (docs/acls.md). A rule lies
 * directly around its handler, which knows nothing of rights.
 *
 * Invariants
 *  1. A handler gets only those parts of a request that its client has the rights for.
 *  2. A name is judged before it is looked up, so a refusal does not tell whether it exists.
 *  3. A request is judged by one state of the ACLs, that of its beginning.
 */

import type { ApiName } from '../../protocol/apis.ts'
import type { Authorizer } from '../../security/acls/authorizer.ts'
import { OPERATION } from '../../security/acls/codes.ts'
import type { Handler } from '../context.ts'
import { HANDLERS } from '../handlers.ts'
import { Access, type Rule, type RuleOf } from './access.ts'
import * as groups from './group-rules.ts'
import * as records from './record-rules.ts'
import * as topics from './topic-rules.ts'
import * as transactions from './transaction-rules.ts'

const { ALTER, ALTER_CONFIGS, DELETE, DESCRIBE, DESCRIBE_CONFIGS, READ, WRITE } = OPERATION

/** The API needs no right. Connections without a login use it, and must not fill the cache. */
const OPEN = null

function onCluster(operation: number): <Q, A>(access: Access<Q, A>) => Promise<A> {
  return access => access.unless(access.cluster(operation))
}

const RULES: { readonly [N in ApiName]: RuleOf<N> | typeof OPEN } = {
  Produce: records.produce,
  Fetch: records.fetch,
  ListOffsets: access =>
    access.inParts('topics', 'topics', ({ name }) => access.topic(DESCRIBE, name)),
  Metadata: topics.metadata,
  OffsetCommit: groups.offsetCommit,
  OffsetFetch: groups.offsetFetch,
  FindCoordinator: groups.findCoordinator,
  JoinGroup: groups.asMember,
  Heartbeat: groups.asMember,
  LeaveGroup: groups.asMember,
  SyncGroup: groups.asMember,
  DescribeGroups: groups.describeGroups,
  ListGroups: groups.listGroups,
  ApiVersions: OPEN,
  CreateTopics: topics.createTopics,
  DeleteTopics: topics.deleteTopics,
  DeleteRecords: access =>
    access.inParts('topics', 'topics', ({ name }) => access.topic(DELETE, name)),
  InitProducerId: records.initProducerId,
  OffsetForLeaderEpoch: records.offsetForLeaderEpoch,
  DescribeAcls: onCluster(DESCRIBE),
  CreateAcls: onCluster(ALTER),
  DeleteAcls: onCluster(ALTER),
  DescribeConfigs: access =>
    access.inParts('resources', 'results', topics.onConfigs(access, DESCRIBE_CONFIGS)),
  AlterConfigs: access =>
    access.inParts('resources', 'responses', topics.onConfigs(access, ALTER_CONFIGS)),
  DescribeLogDirs: async access => {
    const denial = access.cluster(DESCRIBE)
    // Before version 3, clients know this refusal by an answer without directories.
    return denial ? { ...access.refusal(denial), results: [] } : await access.handle()
  },
  CreatePartitions: access =>
    access.inParts('topics', 'results', ({ name }) => access.topic(ALTER, name)),
  DeleteGroups: access => access.inParts('groupsNames', 'results', id => access.group(DELETE, id)),
  IncrementalAlterConfigs: access =>
    access.inParts('resources', 'responses', topics.onConfigs(access, ALTER_CONFIGS)),
  OffsetDelete: groups.offsetDelete,
  DescribeCluster: async access => {
    const answer = await access.handle()
    const clusterAuthorizedOperations = access.clusterOperations(answer.clusterAuthorizedOperations)
    return { ...answer, clusterAuthorizedOperations }
  },
  ElectLeaders: onCluster(ALTER),
  AlterPartitionReassignments: onCluster(ALTER),
  ListPartitionReassignments: onCluster(DESCRIBE),
  DescribeClientQuotas: onCluster(DESCRIBE_CONFIGS),
  DescribeTopicPartitions: topics.topicPages,
  SaslHandshake: OPEN,
  SaslAuthenticate: OPEN,
  DescribeUserScramCredentials: onCluster(DESCRIBE),
  AlterUserScramCredentials: onCluster(ALTER),
  ConsumerGroupHeartbeat: groups.consumerHeartbeat,
  ConsumerGroupDescribe: groups.consumerDescribe,
  DescribeProducers: access =>
    access.inParts('topics', 'topics', ({ name }) => access.topic(READ, name)),
  AddPartitionsToTxn: transactions.addPartitions,
  AddOffsetsToTxn: transactions.addOffsets,
  EndTxn: (access, { transactionalId }) =>
    access.unless(access.transactionalId(WRITE, transactionalId)),
  TxnOffsetCommit: transactions.offsetCommit,
  DescribeTransactions: transactions.describe,
  ListTransactions: transactions.list,
}

/** The handler of an API, inside its rule. */
export function guarded(acls: Authorizer, api: ApiName): Handler<ApiName> {
  const rule = RULES[api] as unknown as Rule<unknown, never> | typeof OPEN
  if (rule === OPEN) return HANDLERS[api] as Handler<ApiName>
  return (broker, request, client) =>
    rule(new Access(broker, client, acls.rightsOf(client), api, request), request)
}
