/** DescribeClientQuotas and AlterClientQuotas. Any broker takes them. */
import { filtering, inTurns, itemsIn, mapInTurns, type Walk } from '../base/in-slices.ts'
import type { RequestOf } from '../protocol/apis.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { lazyMap } from '../protocol/sketch.ts'
import {
  checkEntity,
  checkValue,
  type Entity,
  invalid,
  keyOf,
  QUOTAS_MAX,
  type Quota,
  quoted,
} from '../quotas/quota.ts'
import type { Quotas } from '../quotas/quotas.ts'
import { type Api, NO_STEPS } from './api.ts'
import { whenShipped } from './current-topics.ts'
import { DONE, type Refusal } from './refusal-log.ts'

type Filter = RequestOf<'DescribeClientQuotas'>['components']
type Alteration = RequestOf<'AlterClientQuotas'>['entries'][number]
type Row = readonly [key: string, quota: Quota | undefined]

const ENTITY_TYPES: readonly string[] = ['user', 'client-id', 'ip']
const MATCH = { NAME: 0, DEFAULT: 1, ANY: 2 } as const
/** The entities of one request. They are one write. */
const CHANGED_MAX = 1000

export const describeClientQuotas: Api<'DescribeClientQuotas'> = {
  rights: access => access.unless(access.cluster('DESCRIBE_CONFIGS')),
  refuse: (_, failure) => failure,
  subjects: {},
  steps: NO_STEPS,
  async handle({ refusals, topics, quotas }, { components, strict }, client) {
    const find = async (): Promise<Quota[]> => {
      checkFilter(components)
      await topics.refresh()
      const isWanted = ({ entity }: Quota): boolean => matches(components, strict, entity)
      return await inTurns(filtering(quotas.all(), isWanted))
    }
    const [outcome, entries] = await refusals.attempt('DescribeClientQuotas', client, '', find)
    return { throttleTimeMs: 0, ...outcome, entries: entries ?? null }
  },
}

export const alterClientQuotas: Api<'AlterClientQuotas'> = {
  rights: access => access.unless(access.cluster('ALTER_CONFIGS')),
  refuse: ({ entries }, failure) => ({
    entries: lazyMap(entries, ({ entity }) => ({ entity, ...failure })),
  }),
  subjects: {},
  steps: NO_STEPS,
  async handle(broker, { entries, validateOnly }, client) {
    const { quotas, refusals } = broker
    let results: (Refusal & { entity: Entity })[] = []
    const [outcome] = await refusals.attempt('AlterClientQuotas', client, '', async () => {
      if (entries.length > CHANGED_MAX) refuse(`a request changes at most ${CHANGED_MAX} entities`)
      await quotas.stored.change(async () => {
        const plan = await inTurns(planOf(quotas, entries))
        results = plan.results
        return validateOnly ? [] : plan.rows
      })
    })
    if (outcome.errorCode !== ERROR.NONE) {
      const refused = await mapInTurns(entries, ({ entity }) => ({ entity, ...outcome }))
      return { throttleTimeMs: 0, entries: refused }
    }
    for (const result of results) refusals.add('AlterClientQuotas', client, result)
    return { throttleTimeMs: 0, entries: await whenShipped(broker, results, validateOnly) }
  },
}

/** Judges each entity by itself: one that is refused gets no row, and stops no other. */
function* planOf(
  quotas: Quotas,
  entries: readonly Alteration[],
): Walk<{ rows: Row[]; results: (Refusal & { entity: Entity })[] }> {
  const byEntity = new Map<string | Alteration, Alteration[]>()
  for (const entry of entries) {
    // An entity of more parts is refused whatever it repeats, and its key would be costly.
    const key = entry.entity.length > ENTITY_TYPES.length ? entry : keyOf(entry.entity)
    if (!byEntity.get(key)?.push(entry)) byEntity.set(key, [entry])
    yield
  }
  const rows: Row[] = []
  const results: (Refusal & { entity: Entity })[] = []
  let count = quotas.stored.rows.size
  for (const [alteration, again] of byEntity.values()) {
    const { entity } = alteration
    try {
      if (again !== undefined) refuse('a request can change an entity only once')
      checkEntity(entity)
      const key = keyOf(entity)
      const before = quotas.stored.rows.get(key)
      const after = yield* altered(alteration, before, quotas.given.get(key))
      const added = Number(after !== undefined) - Number(before !== undefined)
      if (added > 0 && count >= QUOTAS_MAX) refuse(`at most ${QUOTAS_MAX} entities have quotas`)
      count += added
      if (before !== after) rows.push([key, after])
      results.push({ entity, ...DONE })
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error
      results.push({ entity, errorCode: error.code, errorMessage: error.message })
    }
    yield
  }
  return { rows, results }
}

/** @param given by the config @returns undefined: no value is left @throws KafkaError */
function* altered(
  { entity, ops }: Alteration,
  stored?: Quota,
  given?: Quota,
): Walk<Quota | undefined> {
  const values = new Map(stored?.values.map(({ key, value }) => [key, value]))
  const seen = new Set<string>()
  for (const { key, value, remove } of ops) {
    if (seen.has(key)) refuse(`the request has ${quoted(key)} more than once for this entity`)
    seen.add(key)
    yield itemsIn(key)
    if (!remove) {
      checkValue(key, value)
      values.set(key, value)
    } else if (!values.delete(key) && given?.values.some(one => one.key === key)) {
      refuse(`this ${key} comes from the broker's option quotas; remove it there`)
    }
  }
  if (values.size === 0) return undefined
  return { entity, values: Array.from(values, ([key, value]) => ({ key, value })) }
}

/** @param isStrict the entity may have no part that the filter lacks */
function matches(filter: Filter, isStrict: boolean, entity: Entity): boolean {
  if (isStrict && entity.length !== filter.length) return false
  return filter.every(({ entityType, matchType, match }) => {
    const part = entity.find(one => one.entityType === entityType)
    return part !== undefined && (matchType === MATCH.ANY || part.entityName === match)
  })
}

/** @throws KafkaError with the code that Kafka has for the first fault */
function checkFilter(filter: Filter): void {
  const types = new Set<string>()
  for (const { entityType, matchType, match } of filter) {
    if (entityType === '') refuse('a part of the filter has no entity type')
    if (types.has(entityType)) refuse(`the filter names ${entityType} more than once`)
    if (!ENTITY_TYPES.includes(entityType)) {
      const message = `the entity types are ${ENTITY_TYPES.join(', ')}, not ${quoted(entityType)}`
      throw new KafkaError(ERROR.UNSUPPORTED_VERSION, message)
    }
    if (matchType < MATCH.NAME || matchType > MATCH.ANY) refuse(`no match has type ${matchType}`)
    if ((matchType === MATCH.NAME) !== (match !== null)) {
      refuse(`a match of type ${matchType} ${match === null ? 'needs a' : 'takes no'} name`)
    }
    types.add(entityType)
  }
  if (types.has('ip') && types.size > 1) refuse('a filter by ip takes no other entity type')
}

function refuse(message: string): never {
  throw invalid(message)
}
