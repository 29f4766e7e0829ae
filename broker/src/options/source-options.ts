/** The option `source`, which makes a broker a read replica: docs/broker/features.md. */
import { MetastoreError, ReadReplica, type ReadReplicaOptions } from 'waymark'
import { REPLICA_FORM } from 'waymark/internal'
import { type Check, checkObject, invalid, written } from '../base/checks.ts'

const REFRESH_INTERVAL_MS = 2000

/** The other fields are those of ReadReplica.open(). */
export interface SourceOptions
  extends Omit<ReadReplicaOptions, 'dataDir' | 'refreshIntervalMs' | 'logger'> {
  /** For copies of the source's tables. Default: a temporary directory, gone after close(). */
  dataDir?: string
  /**
   * Milliseconds between polls of the bucket. A longer interval saves requests, and the replica
   * lags more. Default 2000.
   */
  refreshIntervalMs?: number
}

export type CheckedSource = SourceOptions & { readonly refreshIntervalMs: number }

/** @throws MetastoreError INVALID_REQUEST naming the field */
export const checkSource: Check<CheckedSource> = written(REPLICA_FORM, (value, name) => {
  const given = checkObject(value, name)
  if (given.logger !== undefined) throw invalid(`unknown field logger in ${name}`)
  const source = given as unknown as SourceOptions
  if (source.objectStore === undefined) throw invalid(`${name}.objectStore must name a bucket`)
  const { dataDir = 'unused', refreshIntervalMs = REFRESH_INTERVAL_MS } = source
  try {
    ReadReplica.checkOptions({ ...source, dataDir, refreshIntervalMs })
  } catch (error) {
    throw aboutSource(error)
  }
  return { ...source, refreshIntervalMs }
})

/** The options of a broker that do not go with `source`. */
interface Neighbours {
  readonly metastore?: object
  readonly topics?: unknown
  readonly autoCreateTopics?: boolean
}

/** @throws MetastoreError INVALID_REQUEST */
export function checkBesideSource(options: Neighbours, { objectStore }: SourceOptions): void {
  const reason = 'a broker with a source has only the topics of that source'
  if (options.topics !== undefined) throw invalid(`topics must be left out: ${reason}`)
  if (options.autoCreateTopics) throw invalid(`autoCreateTopics must be off: ${reason}`)
  if ((options.metastore as Partial<SourceOptions> | undefined)?.objectStore !== objectStore) return
  throw invalid(
    'metastore.objectStore is the bucket of the source; a replica keeps its groups in another ' +
      'bucket, or under another prefix',
  )
}

/** A broker has two buckets and two dataDirs, so an error has to say that it means the source's. */
export function aboutSource(error: unknown): unknown {
  if (!(error instanceof MetastoreError)) return error
  const { code, message, details } = error
  const unknown = message.replace(/^(unknown field \S+ in) options/, '$1 source')
  const beginsWithField = /^([a-z]+[A-Z]\w*|s3|gcs|azure|workers)\b/.test(message)
  const text = unknown !== message ? unknown : `source${beginsWithField ? '.' : ': '}${message}`
  return new MetastoreError(code, text, { details, cause: error })
}
