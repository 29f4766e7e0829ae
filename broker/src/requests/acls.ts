/** DescribeAcls, CreateAcls and DeleteAcls. Any broker takes them. */

import { mapConcurrent } from 'waymark/internal'
import { filtering, IN_SLICES, inTurns, mapInTurns, type Walk } from '../base/in-slices.ts'
import type { ResponseOf } from '../protocol/apis.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { lazyMap } from '../protocol/sketch.ts'
import {
  ACLS,
  type Acl,
  type AclFilter,
  checkAcl,
  checkFilter,
  keyOf,
  matches,
} from '../security/acls/acl.ts'
import type { RowTable } from '../topics/row-table.ts'
import { type Api, NO_STEPS } from './api.ts'
import { topicsIn } from './configs.ts'
import type { BrokerContext } from './context.ts'
import { whenShipped } from './current-topics.ts'
import { attempt, DONE, type Refusal } from './refusal-log.ts'

/** Each broker has all ACLs in memory. */
const ACLS_MAX = 50_000
/** The limit of ACLs that one request creates or deletes, as in Kafka. They are one write. */
const CHANGED_MAX = 10_000
/** Each filter is compared with each ACL. */
const FILTERS_MAX = 1000

type Resource = ResponseOf<'DescribeAcls'>['resources'][number]

export const describeAcls: Api<'DescribeAcls'> = {
  rights: access => access.unless(access.cluster('DESCRIBE')),
  refuse: (_, failure) => failure,
  subjects: {},
  steps: NO_STEPS,
  async handle(broker, filter, client) {
    const resources = new Map<string, Resource>()
    const [outcome] = await broker.refusals.attempt('DescribeAcls', client, '', async () => {
      const table = tableOf(broker)
      checkFilter(filter)
      await broker.topics.refresh()
      // The copy keeps one state of the ACLs through the pauses.
      await mapInTurns([...table.rows.values()], acl => {
        if (!matches(filter, acl)) return
        const { resourceType, resourceName, patternType } = acl
        const key = `${resourceType} ${patternType} ${resourceName}`
        const resource = resources.get(key) ?? { resourceType, resourceName, patternType, acls: [] }
        resource.acls.push(acl)
        resources.set(key, resource)
      })
    })
    return { throttleTimeMs: 0, ...outcome, resources: [...resources.values()] }
  },
}

export const createAcls: Api<'CreateAcls'> = {
  rights: access => access.unless(access.cluster('ALTER')),
  refuse: ({ creations }, failure) => ({ results: lazyMap(creations, () => failure) }),
  subjects: { topic: ({ creations }) => topicsIn({ resources: creations }) },
  steps: NO_STEPS,
  async handle(broker, { creations }, client) {
    let checks: Refusal[] = []
    const [outcome] = await broker.refusals.attempt('CreateAcls', client, '', async () => {
      const table = tableOf(broker)
      checkCount(creations.length, CHANGED_MAX, 'a request creates')
      const acls = await mapInTurns(
        creations,
        (one): Acl => ({ ...one, patternType: one.resourcePatternType }),
      )
      checks = await checkEach(acls, checkAcl)
      const valid = acls.filter((_, i) => checks[i].errorCode === ERROR.NONE)
      const wanted = new Map(await mapInTurns(valid, acl => [keyOf(acl), acl] as const))
      await table.change(async () => {
        const added = await inTurns(filtering(wanted, ([key]) => !table.rows.has(key)))
        if (added.length > 0) checkCount(table.rows.size + added.length, ACLS_MAX, 'a cluster has')
        return added
      })
    })
    await mapInTurns(checks, check => broker.refusals.add('CreateAcls', client, check))
    const results = await mapInTurns(creations, (_, i) => firstRefusal(checks[i], outcome))
    return { throttleTimeMs: 0, results: await whenShipped(broker, results, false) }
  },
}

export const deleteAcls: Api<'DeleteAcls'> = {
  rights: access => access.unless(access.cluster('ALTER')),
  refuse: ({ filters }, failure) => ({ filterResults: lazyMap(filters, () => failure) }),
  subjects: {},
  steps: NO_STEPS,
  async handle(broker, { filters }, client) {
    let checks: Refusal[] = []
    /** The rows that each filter has found. */
    let found: [string, Acl][][] = []
    const [outcome] = await broker.refusals.attempt('DeleteAcls', client, '', async () => {
      const table = tableOf(broker)
      if (filters.length > FILTERS_MAX) {
        throw new KafkaError(ERROR.INVALID_REQUEST, `a request has at most ${FILTERS_MAX} filters`)
      }
      checks = await checkEach(filters, checkFilter)
      await table.change(async () => {
        const valid = filters.map((one, i) =>
          checks[i].errorCode === ERROR.NONE ? one : undefined,
        )
        found = await inTurns(finding(valid, table.rows))
        return [...new Map(found.flat().map(([key]) => [key, undefined]))]
      })
    })
    for (const check of checks) broker.refusals.add('DeleteAcls', client, check)
    const outcomes = await mapInTurns(filters, (_, i) => firstRefusal(checks[i], outcome))
    const shipped = await whenShipped(broker, outcomes, false)
    const filterResults = await mapInTurns(shipped, ({ errorCode, errorMessage }, i) => {
      const deleted = errorCode === ERROR.NONE ? found[i] : []
      return {
        errorCode,
        errorMessage,
        matchingAcls: deleted.map(([, acl]) => ({ ...DONE, ...acl })),
      }
    })
    return { throttleTimeMs: 0, filterResults }
  },
}

/** The rows that each filter matches. @throws KafkaError INVALID_REQUEST for too many */
function* finding(
  filters: readonly (AclFilter | undefined)[],
  rows: ReadonlyMap<string, Acl>,
): Walk<[string, Acl][][]> {
  const found = filters.map((): [string, Acl][] => [])
  let count = 0
  for (const row of rows) {
    for (const [i, filter] of filters.entries()) {
      if (filter === undefined || !matches(filter, row[1])) continue
      found[i].push(row)
      checkCount(++count, CHANGED_MAX, 'a request deletes')
    }
    yield filters.length
  }
  return found
}

/** @throws KafkaError SECURITY_DISABLED */
function tableOf({ acls, topics }: BrokerContext): RowTable<Acl> {
  if (acls !== undefined) return topics.table(ACLS)
  throw new KafkaError(ERROR.SECURITY_DISABLED, 'this broker was started without the option acls')
}

/** @throws KafkaError INVALID_REQUEST */
function checkCount(count: number, most: number, subject: string): void {
  if (count > most) throw new KafkaError(ERROR.INVALID_REQUEST, `${subject} at most ${most} ACLs`)
}

function checkEach<T>(items: readonly T[], check: (item: T) => void): Promise<Refusal[]> {
  return mapConcurrent(items, IN_SLICES, async item => (await attempt(async () => check(item)))[0])
}

/** @param check an item's outcome; undefined: the request was refused before the item's check */
function firstRefusal(check: Refusal | undefined, ofRequest: Refusal): Refusal {
  return check === undefined || check.errorCode === ERROR.NONE ? ofRequest : check
}
