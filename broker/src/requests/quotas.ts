/** DescribeClientQuotas. The broker has no quotas, so a valid filter finds none. */
import type { RequestOf } from '../protocol/apis.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { type Api, NO_STEPS } from './api.ts'

type Filter = RequestOf<'DescribeClientQuotas'>['components']

const ENTITY_TYPES: readonly string[] = ['user', 'client-id', 'ip']
const MATCH = { NAME: 0, DEFAULT: 1, ANY: 2 } as const

export const describeClientQuotas: Api<'DescribeClientQuotas'> = {
  rights: access => access.unless(access.cluster('DESCRIBE_CONFIGS')),
  refuse: (_, failure) => failure,
  subjects: {},
  steps: NO_STEPS,
  async handle({ refusals }, { components }, client) {
    const check = async (): Promise<void> => checkFilter(components)
    const outcome = await refusals.attempt('DescribeClientQuotas', client, '', check)
    return { throttleTimeMs: 0, ...outcome, entries: outcome.errorCode === ERROR.NONE ? [] : null }
  },
}

/** @throws KafkaError with the code that Kafka has for the first fault */
function checkFilter(filter: Filter): void {
  const types = new Set<string>()
  for (const { entityType, matchType, match } of filter) {
    if (entityType === '') refuse('a part of the filter has no entity type')
    if (types.has(entityType)) refuse(`the filter names ${entityType} more than once`)
    if (!ENTITY_TYPES.includes(entityType)) {
      const message = `the entity types are ${ENTITY_TYPES.join(', ')}, not ${entityType}`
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
  throw new KafkaError(ERROR.INVALID_REQUEST, message)
}
