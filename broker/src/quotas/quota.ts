/** A client quota as in Kafka (KIP-546): its entity, its values, their checks, and its row. */
import { createHash } from 'node:crypto'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { float64, nullable, type StructOf, string, struct, structs } from '../protocol/schema.ts'
import type { TableKind } from '../topics/row-table.ts'
import { rowFormat } from '../topics/rows.ts'

const USER = 'user'
const CLIENT_ID = 'client-id'
export const QUOTA_KEYS = [
  'producer_byte_rate',
  'consumer_byte_rate',
  'request_percentage',
] as const
export type QuotaKey = (typeof QUOTA_KEYS)[number]

/** Each broker has all quotas in memory. The config may have as many again. */
export const QUOTAS_MAX = 10_000
export const NAME_BYTES_MAX = 1024
/** Kafka keeps byte rates as int64. */
const BYTE_RATE_MAX = 2 ** 63

const fields = {
  /** A name of null stands for the default. */
  entity: structs({ entityType: string, entityName: nullable(string) }),
  values: structs({ key: string, value: float64 }),
}
export type Quota = StructOf<typeof fields>
export type Entity = Quota['entity']

export const QUOTAS: TableKind<Quota> = { prefix: 'quota/', format: rowFormat(struct(fields)) }

/** @param user null: the default; undefined: the entity has no such part. So for `clientId` */
export function entityOf(user?: string | null, clientId?: string | null): Entity {
  return [
    ...(user === undefined ? [] : [{ entityType: USER, entityName: user }]),
    ...(clientId === undefined ? [] : [{ entityType: CLIENT_ID, entityName: clientId }]),
  ]
}

/** The same for any order of the parts, and short also for the longest client id. */
export function keyOf(entity: Entity): string {
  const parts = entity.map(({ entityType, entityName }) => JSON.stringify([entityType, entityName]))
  return createHash('sha256').update(parts.sort().join('')).digest('hex')
}

/** @throws KafkaError INVALID_REQUEST */
export function checkEntity(entity: Entity): void {
  if (entity.length === 0) throw invalid(`a quota needs a ${USER}, a ${CLIENT_ID}, or both`)
  for (const [i, { entityType: type, entityName: name }] of entity.entries()) {
    if (type !== USER && type !== CLIENT_ID) {
      throw invalid(`the entity types of quotas are ${USER} and ${CLIENT_ID}, not ${quoted(type)}`)
    }
    if (entity.findIndex(other => other.entityType === type) < i) {
      throw invalid(`the entity names its ${type} more than once`)
    }
    if (name !== null && !isName(name)) {
      throw invalid(`the name of a ${type} must have 1 to ${NAME_BYTES_MAX} bytes`)
    }
  }
}

export function isName(name: string): boolean {
  return name !== '' && Buffer.byteLength(name) <= NAME_BYTES_MAX
}

/** @throws KafkaError INVALID_REQUEST */
export function checkValue(key: string, value: number): void {
  if (!QUOTA_KEYS.includes(key as QuotaKey)) {
    throw invalid(`the quotas are ${QUOTA_KEYS.join(', ')}, not ${quoted(key)}`)
  }
  const wanted = unmetRule(key as QuotaKey, value)
  if (wanted !== undefined) throw invalid(`${key} must be ${wanted}, not ${value}`)
}

/** @returns what the value would have to be; undefined: it is valid */
export function unmetRule(key: QuotaKey, value: unknown): string | undefined {
  const isPositive = typeof value === 'number' && value > 0 && Number.isFinite(value)
  if (key === 'request_percentage') return isPositive ? undefined : 'a number above 0'
  if (isPositive && Number.isInteger(value) && value <= BYTE_RATE_MAX) return undefined
  return 'a whole number of bytes a second, from 1 to 2^63'
}

/** A client's text can be longer than an error message may be. */
export function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 100))
}

export function invalid(message: string): KafkaError {
  return new KafkaError(ERROR.INVALID_REQUEST, message)
}
