/** Programs of 0.4.0: they extend, implement and build the package's types. */
import {
  type ErrorCode,
  type Logger,
  type Metastore,
  MetastoreError,
  type MetastoreOptions,
  type MetastoreStatus,
} from 'waymark'

export class QuotaError extends MetastoreError {
  readonly tenant: string = 'a'
  override readonly details: { limit: number } = { limit: 1 }

  constructor() {
    super('OVERLOADED', 'over the quota')
  }
}

export function tenantOf(error: unknown): string | undefined {
  return error instanceof QuotaError ? `${error.tenant} ${error.details.limit}` : undefined
}

export interface TracedError extends MetastoreError {
  traceId: string
}

export function count(counts: Partial<Record<ErrorCode, number>>, error: unknown): void {
  if (error instanceof MetastoreError) counts[error.code] = (counts[error.code] ?? 0) + 1
}

const logger: Logger = { debug() {}, info() {}, warn() {}, error() {} }

export const options = {
  dataDir: 'data',
  objectStore: 's3://bucket',
  repeatSlowRequests: false,
  logger,
} satisfies MetastoreOptions

export async function withoutShards(store: Metastore): Promise<MetastoreStatus> {
  return { ...(await store.status()), shards: [] }
}
