/** The checked request of a restore: which cluster, and which of its states. */
import type { RestorePoint } from '../../api.ts'
import { isCheckpointName } from '../../codec/bucket/bucket-layout.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { checkBoolean, checkFields, checkNumber, checkUuid } from '../base/checks.ts'
import { show } from '../base/show.ts'

export interface RestoreFrom {
  /** The cluster to restore. */
  clusterId: string
  /** Default 'latest'. */
  at?: RestorePoint
  /**
   * Skips corrupt and missing objects: a shard may begin empty, or end before a tail object that is
   * corrupt or missing. The report says so. Default false.
   */
  partial?: boolean
}

export interface RestoreRequest {
  readonly sourceId: string
  readonly at: RestorePoint
  readonly isPartial: boolean
}

const FIELDS: ReadonlySet<string> = new Set<keyof RestoreFrom>(['clusterId', 'at', 'partial'])

/** @throws INVALID_REQUEST naming the field and its value */
export function checkRestoreFrom(from: RestoreFrom): RestoreRequest {
  checkFields(from, 'from', FIELDS)
  const { clusterId, at = 'latest', partial = false } = from
  checkUuid(clusterId, 'from.clusterId')
  const isPartial = checkBoolean(partial, 'from.partial')
  return { sourceId: clusterId, at: checkPoint(at), isPartial }
}

function checkPoint(at: RestorePoint): RestorePoint {
  if (at === 'latest') return at
  const fields = typeof at === 'object' && at !== null ? Object.entries(at) : []
  const [name, value] = fields.length === 1 ? fields[0] : []
  if (name === 'timestamp') return { timestamp: checkNumber(value, 'from.at.timestamp') }
  if (name === 'checkpoint') {
    return { checkpoint: checkCheckpointName(value, 'from.at.checkpoint') }
  }
  throw invalidRequest(
    `from.at must be 'latest', {checkpoint: name} or {timestamp: ms}, not ${show(at)}`,
  )
}

/** @throws INVALID_REQUEST naming the field and its value */
export function checkCheckpointName(name: unknown, field = 'name'): string {
  if (isCheckpointName(name)) return name
  throw invalidRequest(
    `${field} must be 1 to 128 letters, digits, '.', '_' or '-' and begin with a letter or ` +
      `digit, not ${show(name)}`,
  )
}
