/** The meaning of a heartbeat's fields: their checks, and the member that they describe. */
import type { Walk } from '../../base/in-slices.ts'
import { setOf } from '../../base/sets.ts'
import { sorting } from '../../base/sorting.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { ConsumerHeartbeat } from '../../protocol/messages/consumer-groups.ts'
import { ASSIGNORS } from './assignors.ts'
import type { Consumer } from './member-rows.ts'
import { bytesOfName } from './sizes.ts'

/** Epochs with a meaning. A static member that is AWAY keeps its partitions for its successor. */
export const EPOCH = { JOIN: 0, LEAVE: -1, AWAY: -2 } as const
const UNCHANGED_TIMEOUT = -1
/** From this version on, clients make their member ids. */
const OWN_ID_FROM = 1
/** These limits keep a member's row below the limit of the metastore. */
export const ID_BYTES_MAX = 1024
const NAMES_BYTES_MAX = 256 * 1024
const CLIENT_ID_KEPT = 1024

export interface Sender {
  readonly clientId: string
  readonly host: string
  readonly principal: string
}

/** The checks that need no group. @throws KafkaError INVALID_REQUEST, UNSUPPORTED_ASSIGNOR */
export function* checkHeartbeat(request: ConsumerHeartbeat, version: number): Walk {
  const problem = problemOfIds(request, version) ?? (yield* problemOfFields(request))
  if (problem !== undefined) throw new KafkaError(ERROR.INVALID_REQUEST, problem)
  const { serverAssignor } = request
  if (serverAssignor === null || ASSIGNORS.has(serverAssignor)) return
  const message = `the assignors are ${[...ASSIGNORS.keys()].join(' and ')}, not ${serverAssignor}`
  throw new KafkaError(ERROR.UNSUPPORTED_ASSIGNOR, message)
}

function problemOfIds(request: ConsumerHeartbeat, version: number): string | undefined {
  const { groupId, memberId, memberEpoch, instanceId, rackId } = request
  const getsId = version < OWN_ID_FROM && memberEpoch === EPOCH.JOIN && memberId === ''
  const ids = { member: getsId ? null : memberId, instance: instanceId, rack: rackId }
  for (const [name, id] of Object.entries(ids)) {
    if (id?.trim() === '') return `the ${name} id is empty`
    if (Buffer.byteLength(id ?? '') > ID_BYTES_MAX) {
      return `the ${name} id has more than ${ID_BYTES_MAX} bytes`
    }
  }
  return groupId.trim() === '' ? 'the group id is empty' : undefined
}

function* problemOfFields(request: ConsumerHeartbeat): Walk<string | undefined> {
  const { memberEpoch, subscribedTopicNames: names } = request
  if (memberEpoch < EPOCH.AWAY) return `there is no member epoch ${memberEpoch}`
  if (memberEpoch === EPOCH.AWAY && request.instanceId === null) {
    return 'only a member with an instance id can leave for a while'
  }
  let namesBytes = 0
  for (const name of names ?? []) {
    yield
    namesBytes += bytesOfName(name)
    if (namesBytes <= NAMES_BYTES_MAX) continue
    return `the names of a member's topics have at most ${NAMES_BYTES_MAX} bytes; use a pattern`
  }
  if (memberEpoch !== EPOCH.JOIN) return undefined
  if (request.rebalanceTimeoutMs === UNCHANGED_TIMEOUT) return 'a join needs a rebalance timeout'
  if (request.topicPartitions?.length !== 0) return 'a join needs an empty list of partitions'
  if (names === null && request.subscribedTopicRegex === null) {
    return 'a join needs the names of topics, or a pattern'
  }
  return undefined
}

/** A member before its first heartbeat. */
export const NOBODY: Consumer = {
  ...{ memberId: '', epoch: EPOCH.JOIN, previousEpoch: EPOCH.JOIN, instanceId: null, rackId: null },
  ...{ clientId: '', host: '', principal: '', rebalanceTimeoutMs: 0 },
  ...{ topicNames: [], pattern: '', assignor: null, target: [], assigned: [], revoking: [] },
}

/** A field that a heartbeat leaves out keeps its value. @returns `member` if nothing changes */
export function* afterHeartbeat(
  member: Consumer,
  request: ConsumerHeartbeat,
  { clientId, host, principal }: Sender,
): Walk<Consumer> {
  const { memberId, rebalanceTimeoutMs, subscribedTopicNames } = request
  const distinct = subscribedTopicNames && (yield* setOf(subscribedTopicNames))
  const names = distinct && (yield* sorting([...distinct], (a, b) => (a < b ? -1 : 1)))
  const fields = {
    ...{ memberId, clientId: clientId.slice(0, CLIENT_ID_KEPT), host, principal },
    epoch: member.epoch === EPOCH.AWAY ? EPOCH.JOIN : member.epoch,
    instanceId: request.instanceId ?? member.instanceId,
    rackId: request.rackId ?? member.rackId,
    rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? member.rebalanceTimeoutMs : rebalanceTimeoutMs,
    topicNames: names === null || areSame(names, member.topicNames) ? member.topicNames : names,
    pattern: request.subscribedTopicRegex ?? member.pattern,
    assignor: request.serverAssignor ?? member.assignor,
  }
  const isSame = Object.entries(fields).every(
    ([name, value]) => Reflect.get(member, name) === value,
  )
  return isSame ? member : { ...member, ...fields }
}

function areSame(names: readonly string[], others: readonly string[]): boolean {
  return names.length === others.length && names.every((name, i) => name === others[i])
}

/** Clients send all fields when they join. Most clients also do so after a lost answer. */
export function isComplete(request: ConsumerHeartbeat): boolean {
  const { rebalanceTimeoutMs, subscribedTopicNames, subscribedTopicRegex } = request
  return (
    rebalanceTimeoutMs !== UNCHANGED_TIMEOUT &&
    (subscribedTopicNames !== null || subscribedTopicRegex !== null) &&
    request.topicPartitions !== null
  )
}
