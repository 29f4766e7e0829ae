/** The public API of `waymark-broker`: a Kafka broker that runs in your process. */
export type { AclOptions } from './acls/options.ts'
export { Broker } from './broker.ts'
export { BrokerCluster } from './broker-cluster.ts'
export type { BrokerClusterOptions } from './cluster-options.ts'
export type {
  ListenerOptions,
  ListenerTlsOptions,
  SaslMechanism,
} from './logins/listener-options.ts'
export type { BrokerOptions } from './options.ts'
export type { ApiName } from './protocol/apis.ts'
export type { SourceOptions } from './replica/source-options.ts'
export type { BrokerSource } from './requests/context.ts'
export type { BrokerRestoreReport, PartitionRange } from './restore/report.ts'
export type { BrokerRestoreOptions } from './restore/restore.ts'
export type { KafkaErrorName } from './testing/error-names.ts'
export type {
  Fault,
  FaultOptions,
  NewRecord,
  RecordPlace,
  RecordsOptions,
  StoredRecord,
  TopicOptions,
  WaitOptions,
} from './testing/types.ts'
