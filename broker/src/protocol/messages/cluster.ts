/** Messages about the cluster and what it offers. */
import {
  array,
  bool,
  int8,
  int16,
  int32,
  int64,
  message,
  nullable,
  since,
  string,
  structs,
  tagged,
} from '../schema.ts'

export const apiVersionsRequest = message(
  { api: 18, versions: [0, 4], flexibleFrom: 3 },
  {
    clientSoftwareName: since(3, string),
    clientSoftwareVersion: since(3, string),
  },
)

export const apiVersionsResponse = message(
  { api: 18, versions: [0, 4], flexibleFrom: 3 },
  {
    errorCode: int16,
    apiKeys: structs({
      apiKey: int16,
      minVersion: int16,
      maxVersion: int16,
    }),
    throttleTimeMs: since(1, int32),
    supportedFeatures: tagged(
      0,
      structs({
        name: string,
        minVersion: int16,
        maxVersion: int16,
      }),
    ),
    finalizedFeaturesEpoch: tagged(1, int64),
    finalizedFeatures: tagged(
      2,
      structs({
        name: string,
        maxVersionLevel: int16,
        minVersionLevel: int16,
      }),
    ),
    zkMigrationReady: tagged(3, bool),
  },
)

export const describeClusterRequest = message(
  { api: 60, versions: [0, 1], flexibleFrom: 0 },
  {
    includeClusterAuthorizedOperations: bool,
    endpointType: since(1, int8, 1),
  },
)

export const describeClusterResponse = message(
  { api: 60, versions: [0, 1], flexibleFrom: 0 },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: nullable(string),
    endpointType: since(1, int8, 1),
    clusterId: string,
    controllerId: int32,
    brokers: structs({
      brokerId: int32,
      host: string,
      port: int32,
      rack: nullable(string),
    }),
    clusterAuthorizedOperations: int32,
  },
)

export const describeLogDirsRequest = message(
  { api: 35, versions: [0, 4], flexibleFrom: 2 },
  {
    topics: nullable(
      structs({
        topic: string,
        partitions: array(int32),
      }),
    ),
  },
)

export const describeLogDirsResponse = message(
  { api: 35, versions: [0, 4], flexibleFrom: 2 },
  {
    throttleTimeMs: int32,
    errorCode: since(3, int16),
    results: structs({
      errorCode: int16,
      logDir: string,
      topics: structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          partitionSize: int64,
          offsetLag: int64,
          isFutureKey: bool,
        }),
      }),
      totalBytes: since(4, int64, -1),
      usableBytes: since(4, int64, -1),
    }),
  },
)
