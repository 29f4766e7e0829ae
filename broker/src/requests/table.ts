/** The object of each API. docs/inside/broker.md says how to add one. */

import type { ApiName } from '../protocol/apis.ts'
import * as acls from './acls.ts'
import type { Api } from './api.ts'
import { apiVersions } from './api-versions.ts'
import * as configs from './configs.ts'
import * as consumers from './consumer-groups.ts'
import { deleteRecords } from './delete-records.ts'
import { describeProducers } from './describe-producers.ts'
import { electLeaders } from './elections.ts'
import { fetch } from './fetch.ts'
import { findCoordinator } from './find-coordinator.ts'
import * as admin from './group-admin.ts'
import * as groupOffsets from './group-offsets.ts'
import * as groups from './groups.ts'
import { describeLogDirs } from './log-dirs.ts'
import * as metadata from './metadata.ts'
import { offsetFetch } from './offset-fetch.ts'
import * as offsets from './offsets.ts'
import { produce } from './produce.ts'
import { initProducerId } from './producer-ids.ts'
import { alterClientQuotas, describeClientQuotas } from './quotas.ts'
import * as reassignments from './reassignments.ts'
import { describeTopicPartitions } from './topic-pages.ts'
import * as topics from './topics.ts'
import * as transactions from './transactions.ts'
import * as users from './users.ts'

export const API_TABLE: { readonly [N in ApiName]: Api<N> } = {
  Produce: produce,
  Fetch: fetch,
  ListOffsets: offsets.listOffsets,
  OffsetForLeaderEpoch: offsets.offsetForLeaderEpoch,
  Metadata: metadata.metadata,
  DescribeCluster: metadata.describeCluster,
  OffsetCommit: groupOffsets.offsetCommit,
  OffsetFetch: offsetFetch,
  OffsetDelete: groupOffsets.offsetDelete,
  FindCoordinator: findCoordinator,
  JoinGroup: groups.joinGroup,
  Heartbeat: groups.heartbeat,
  LeaveGroup: groups.leaveGroup,
  SyncGroup: groups.syncGroup,
  DescribeGroups: admin.describeGroups,
  ListGroups: admin.listGroups,
  DeleteGroups: admin.deleteGroups,
  SaslHandshake: users.saslHandshake,
  SaslAuthenticate: users.saslAuthenticate,
  DescribeUserScramCredentials: users.describeUserScramCredentials,
  AlterUserScramCredentials: users.alterUserScramCredentials,
  ApiVersions: apiVersions,
  CreateTopics: topics.createTopics,
  DeleteTopics: topics.deleteTopics,
  CreatePartitions: topics.createPartitions,
  DeleteRecords: deleteRecords,
  InitProducerId: initProducerId,
  DescribeAcls: acls.describeAcls,
  CreateAcls: acls.createAcls,
  DeleteAcls: acls.deleteAcls,
  DescribeConfigs: configs.describeConfigs,
  AlterConfigs: configs.alterConfigs,
  IncrementalAlterConfigs: configs.incrementalAlterConfigs,
  DescribeLogDirs: describeLogDirs,
  ConsumerGroupHeartbeat: consumers.consumerGroupHeartbeat,
  ConsumerGroupDescribe: consumers.consumerGroupDescribe,
  DescribeProducers: describeProducers,
  ElectLeaders: electLeaders,
  AlterPartitionReassignments: reassignments.alterPartitionReassignments,
  ListPartitionReassignments: reassignments.listPartitionReassignments,
  DescribeClientQuotas: describeClientQuotas,
  AlterClientQuotas: alterClientQuotas,
  DescribeTopicPartitions: describeTopicPartitions,
  AddPartitionsToTxn: transactions.addPartitionsToTxn,
  AddOffsetsToTxn: transactions.addOffsetsToTxn,
  EndTxn: transactions.endTxn,
  TxnOffsetCommit: transactions.txnOffsetCommit,
  DescribeTransactions: transactions.describeTransactions,
  ListTransactions: transactions.listTransactions,
}
