/** The handler of each API. */
import type { ApiName } from '../protocol/apis.ts'
import { createAcls, deleteAcls, describeAcls } from './acls.ts'
import { answerApiVersions } from './api-versions.ts'
import { alterConfigs, describeConfigs, incrementalAlterConfigs } from './configs.ts'
import { consumerGroupDescribe, consumerGroupHeartbeat } from './consumer-groups.ts'
import type { Handler } from './context.ts'
import { deleteRecords } from './delete-records.ts'
import { describeProducers } from './describe-producers.ts'
import { electLeaders } from './elections.ts'
import { fetch } from './fetch.ts'
import { findCoordinator } from './find-coordinator.ts'
import { deleteGroups, describeGroups, listGroups } from './group-admin.ts'
import {
  heartbeat,
  joinGroup,
  leaveGroup,
  offsetCommit,
  offsetDelete,
  offsetFetch,
  syncGroup,
} from './groups.ts'
import { describeLogDirs } from './log-dirs.ts'
import { describeCluster, metadata } from './metadata.ts'
import { listOffsets, offsetForLeaderEpoch } from './offsets.ts'
import { FETCH_VERSION_MIN, refuseOldFetch } from './old-fetch.ts'
import { produce } from './produce.ts'
import { initProducerId } from './producer-ids.ts'
import { describeClientQuotas } from './quotas.ts'
import { alterPartitionReassignments, listPartitionReassignments } from './reassignments.ts'
import { describeTopicPartitions } from './topic-pages.ts'
import { createPartitions, createTopics, deleteTopics } from './topics.ts'
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  describeTransactions,
  endTxn,
  listTransactions,
  txnOffsetCommit,
} from './transactions.ts'
import {
  alterUserScramCredentials,
  describeUserScramCredentials,
  saslAuthenticate,
  saslHandshake,
} from './users.ts'

export const HANDLERS: { readonly [N in ApiName]: Handler<N> } = {
  Produce: produce,
  Fetch: (broker, request, client) =>
    (client.version < FETCH_VERSION_MIN ? refuseOldFetch : fetch)(broker, request, client),
  ListOffsets: listOffsets,
  Metadata: metadata,
  OffsetCommit: offsetCommit,
  OffsetFetch: offsetFetch,
  FindCoordinator: findCoordinator,
  JoinGroup: joinGroup,
  Heartbeat: heartbeat,
  LeaveGroup: leaveGroup,
  SyncGroup: syncGroup,
  DescribeGroups: describeGroups,
  ListGroups: listGroups,
  SaslHandshake: saslHandshake,
  ApiVersions: answerApiVersions,
  CreateTopics: createTopics,
  DeleteTopics: deleteTopics,
  DeleteRecords: deleteRecords,
  InitProducerId: initProducerId,
  OffsetForLeaderEpoch: offsetForLeaderEpoch,
  DescribeAcls: describeAcls,
  CreateAcls: createAcls,
  DeleteAcls: deleteAcls,
  DescribeConfigs: describeConfigs,
  AlterConfigs: alterConfigs,
  DescribeLogDirs: describeLogDirs,
  SaslAuthenticate: saslAuthenticate,
  CreatePartitions: createPartitions,
  DeleteGroups: deleteGroups,
  IncrementalAlterConfigs: incrementalAlterConfigs,
  OffsetDelete: offsetDelete,
  DescribeUserScramCredentials: describeUserScramCredentials,
  AlterUserScramCredentials: alterUserScramCredentials,
  DescribeCluster: describeCluster,
  ConsumerGroupHeartbeat: consumerGroupHeartbeat,
  ConsumerGroupDescribe: consumerGroupDescribe,
  DescribeProducers: describeProducers,
  ElectLeaders: electLeaders,
  AlterPartitionReassignments: alterPartitionReassignments,
  ListPartitionReassignments: listPartitionReassignments,
  DescribeClientQuotas: describeClientQuotas,
  DescribeTopicPartitions: describeTopicPartitions,
  AddPartitionsToTxn: addPartitionsToTxn,
  AddOffsetsToTxn: addOffsetsToTxn,
  EndTxn: endTxn,
  TxnOffsetCommit: txnOffsetCommit,
  DescribeTransactions: describeTransactions,
  ListTransactions: listTransactions,
}
