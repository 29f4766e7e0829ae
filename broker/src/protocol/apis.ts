/** The APIs that the broker offers, by their names in Kafka. */
import * as acls from './messages/acls.ts'
import * as cluster from './messages/cluster.ts'
import * as consumers from './messages/consumer-groups.ts'
import * as data from './messages/data.ts'
import * as groups from './messages/groups.ts'
import * as logins from './messages/logins.ts'
import * as producers from './messages/producers.ts'
import * as tools from './messages/tools.ts'
import * as topics from './messages/topics.ts'
import * as transactions from './messages/transactions.ts'
import type { Content } from './schema.ts'

export const APIS = {
  Produce: { request: data.produceRequest, response: data.produceResponse },
  Fetch: { request: data.fetchRequest, response: data.fetchResponse },
  ListOffsets: { request: data.listOffsetsRequest, response: data.listOffsetsResponse },
  Metadata: { request: topics.metadataRequest, response: topics.metadataResponse },
  OffsetCommit: { request: groups.offsetCommitRequest, response: groups.offsetCommitResponse },
  OffsetFetch: { request: groups.offsetFetchRequest, response: groups.offsetFetchResponse },
  FindCoordinator: {
    request: groups.findCoordinatorRequest,
    response: groups.findCoordinatorResponse,
  },
  JoinGroup: { request: groups.joinGroupRequest, response: groups.joinGroupResponse },
  Heartbeat: { request: groups.heartbeatRequest, response: groups.heartbeatResponse },
  LeaveGroup: { request: groups.leaveGroupRequest, response: groups.leaveGroupResponse },
  SyncGroup: { request: groups.syncGroupRequest, response: groups.syncGroupResponse },
  DescribeGroups: {
    request: groups.describeGroupsRequest,
    response: groups.describeGroupsResponse,
  },
  ListGroups: { request: groups.listGroupsRequest, response: groups.listGroupsResponse },
  SaslHandshake: {
    request: logins.saslHandshakeRequest,
    response: logins.saslHandshakeResponse,
  },
  ApiVersions: { request: cluster.apiVersionsRequest, response: cluster.apiVersionsResponse },
  CreateTopics: { request: topics.createTopicsRequest, response: topics.createTopicsResponse },
  DeleteTopics: { request: topics.deleteTopicsRequest, response: topics.deleteTopicsResponse },
  DeleteRecords: { request: data.deleteRecordsRequest, response: data.deleteRecordsResponse },
  InitProducerId: { request: data.initProducerIdRequest, response: data.initProducerIdResponse },
  OffsetForLeaderEpoch: {
    request: data.offsetForLeaderEpochRequest,
    response: data.offsetForLeaderEpochResponse,
  },
  DescribeAcls: { request: acls.describeAclsRequest, response: acls.describeAclsResponse },
  CreateAcls: { request: acls.createAclsRequest, response: acls.createAclsResponse },
  DeleteAcls: { request: acls.deleteAclsRequest, response: acls.deleteAclsResponse },
  DescribeConfigs: {
    request: topics.describeConfigsRequest,
    response: topics.describeConfigsResponse,
  },
  AlterConfigs: { request: topics.alterConfigsRequest, response: topics.alterConfigsResponse },
  DescribeLogDirs: {
    request: cluster.describeLogDirsRequest,
    response: cluster.describeLogDirsResponse,
  },
  SaslAuthenticate: {
    request: logins.saslAuthenticateRequest,
    response: logins.saslAuthenticateResponse,
  },
  CreatePartitions: {
    request: topics.createPartitionsRequest,
    response: topics.createPartitionsResponse,
  },
  DeleteGroups: { request: groups.deleteGroupsRequest, response: groups.deleteGroupsResponse },
  IncrementalAlterConfigs: {
    request: topics.incrementalAlterConfigsRequest,
    response: topics.incrementalAlterConfigsResponse,
  },
  OffsetDelete: { request: groups.offsetDeleteRequest, response: groups.offsetDeleteResponse },
  DescribeUserScramCredentials: {
    request: logins.describeUserScramCredentialsRequest,
    response: logins.describeUserScramCredentialsResponse,
  },
  AlterUserScramCredentials: {
    request: logins.alterUserScramCredentialsRequest,
    response: logins.alterUserScramCredentialsResponse,
  },
  DescribeCluster: {
    request: cluster.describeClusterRequest,
    response: cluster.describeClusterResponse,
  },
  ConsumerGroupHeartbeat: {
    request: consumers.consumerGroupHeartbeatRequest,
    response: consumers.consumerGroupHeartbeatResponse,
  },
  ConsumerGroupDescribe: {
    request: consumers.consumerGroupDescribeRequest,
    response: consumers.consumerGroupDescribeResponse,
  },
  ElectLeaders: { request: tools.electLeadersRequest, response: tools.electLeadersResponse },
  AlterPartitionReassignments: {
    request: tools.alterPartitionReassignmentsRequest,
    response: tools.alterPartitionReassignmentsResponse,
  },
  ListPartitionReassignments: {
    request: tools.listPartitionReassignmentsRequest,
    response: tools.listPartitionReassignmentsResponse,
  },
  DescribeClientQuotas: {
    request: tools.describeClientQuotasRequest,
    response: tools.describeClientQuotasResponse,
  },
  AlterClientQuotas: {
    request: tools.alterClientQuotasRequest,
    response: tools.alterClientQuotasResponse,
  },
  DescribeTopicPartitions: {
    request: tools.describeTopicPartitionsRequest,
    response: tools.describeTopicPartitionsResponse,
  },
  AddPartitionsToTxn: {
    request: transactions.addPartitionsToTxnRequest,
    response: transactions.addPartitionsToTxnResponse,
  },
  AddOffsetsToTxn: {
    request: transactions.addOffsetsToTxnRequest,
    response: transactions.addOffsetsToTxnResponse,
  },
  EndTxn: { request: transactions.endTxnRequest, response: transactions.endTxnResponse },
  TxnOffsetCommit: {
    request: transactions.txnOffsetCommitRequest,
    response: transactions.txnOffsetCommitResponse,
  },
  DescribeTransactions: {
    request: transactions.describeTransactionsRequest,
    response: transactions.describeTransactionsResponse,
  },
  ListTransactions: {
    request: transactions.listTransactionsRequest,
    response: transactions.listTransactionsResponse,
  },
  DescribeProducers: {
    request: producers.describeProducersRequest,
    response: producers.describeProducersResponse,
  },
} as const

export type ApiName = keyof typeof APIS
export type RequestOf<N extends ApiName> = Content<(typeof APIS)[N]['request']>
export type ResponseOf<N extends ApiName> = Content<(typeof APIS)[N]['response']>
