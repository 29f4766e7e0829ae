/** The option `quotas`: docs/broker/features.md. */
import { type Check, type Form, invalid, object, optional, show, written } from '../base/checks.ts'
import {
  entityOf,
  isName,
  keyOf,
  NAME_BYTES_MAX,
  QUOTAS_MAX,
  type Quota,
  type QuotaKey,
  unmetRule,
} from './quota.ts'

/**
 * It needs `user`, `clientId` or both, and at least one limit. A limit applies to each broker
 * separately.
 */
export interface QuotaOptions {
  /**
   * A principal without `User:`; unauthenticated clients are `ANONYMOUS`. `<default>`: each user
   * that has no quota of its own.
   */
  user?: string
  /** A client's `client.id`. `<default>`: each id that has no quota of its own. */
  clientId?: string
  /** Bytes of Produce requests per second. */
  producerByteRate?: number
  /** Bytes of Fetch responses per second. */
  consumerByteRate?: number
  /** The share of the main thread's time for the client's requests; 100 is all of it. */
  requestPercentage?: number
}

/** As Kafka's tools print it. */
const DEFAULT = '<default>'
/** As names, these would silently limit nobody. In ACLs a star means everybody. */
const MEANT_AS_DEFAULT = /^\*$|<\s*default\s*>/i
const KEYS = {
  producerByteRate: 'producer_byte_rate',
  consumerByteRate: 'consumer_byte_rate',
  requestPercentage: 'request_percentage',
} as const
const LIMITS = Object.keys(KEYS) as (keyof typeof KEYS)[]

const checkFields = object<QuotaOptions>({
  user: optional(written('text', checkUser)),
  clientId: optional(written('text', checkName)),
  producerByteRate: written('rate', limit(KEYS.producerByteRate)),
  consumerByteRate: written('rate', limit(KEYS.consumerByteRate)),
  requestPercentage: written('percentage', limit(KEYS.requestPercentage)),
})

export const QUOTAS_FORM: Form = { items: checkFields.form }

/** @returns the quotas by keyOf() their entities */
export function checkQuotas(value: unknown, name: string): ReadonlyMap<string, Quota> {
  if (!Array.isArray(value)) throw invalid(`${name} must be an array, not ${show(value)}`)
  if (value.length > QUOTAS_MAX) throw invalid(`${name} has more than ${QUOTAS_MAX} elements`)
  const quotas = new Map<string, Quota>()
  for (const [i, given] of value.entries()) {
    const quota = checkQuota(given, `${name}[${i}]`)
    const key = keyOf(quota.entity)
    if (quotas.has(key)) {
      const first = `${name}[${[...quotas.keys()].indexOf(key)}]`
      throw invalid(`${name}[${i}] is for the same clients as ${first}; join the two`)
    }
    quotas.set(key, quota)
  }
  return quotas
}

function checkQuota(given: unknown, name: string): Quota {
  const fields = checkFields(given, name)
  const [user, clientId] = [fields.user, fields.clientId].map(one => (one === DEFAULT ? null : one))
  const entity = entityOf(user, clientId)
  if (entity.length === 0) {
    throw invalid(`${name} needs a user or a clientId; "${DEFAULT}" stands for each`)
  }
  const values = LIMITS.flatMap(field => {
    const value = fields[field]
    return value === undefined ? [] : [{ key: KEYS[field], value }]
  })
  if (values.length === 0) throw invalid(`${name} needs one of ${LIMITS.join(', ')}`)
  return { entity, values }
}

function checkName(value: unknown, name: string): string {
  if (value === DEFAULT) return value
  if (typeof value === 'string' && isName(value) && !MEANT_AS_DEFAULT.test(value)) return value
  const wanted = `a name of 1 to ${NAME_BYTES_MAX} bytes, or "${DEFAULT}" for each`
  throw invalid(`${name} must be ${wanted}, not ${show(value)}`)
}

function checkUser(value: unknown, name: string): string {
  const user = checkName(value, name)
  if (user.startsWith('User:')) throw invalid(`${name} must be the name alone, without "User:"`)
  return user
}

function limit(key: QuotaKey): Check<number | undefined> {
  return optional((value, name) => {
    const wanted = unmetRule(key, value)
    if (wanted === undefined) return value as number
    throw invalid(`${name} must be ${wanted}, not ${show(value)}`)
  })
}
