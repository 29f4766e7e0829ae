/** Makes requests from their schemas, in which one list is long. */
import type { ApiName } from '../../src/protocol/apis.ts'
import type { Fields, Type } from '../../src/protocol/schema.ts'
import { batchBytes } from '../batches.ts'

type Struct = Record<string, unknown>

/** The values that take a request past its first checks, by the names of their fields. */
const USUAL: Struct = {
  ...{ acks: -1, records: [batchBytes()], timeoutMs: 30_000, validateOnly: true },
  ...{ replicaId: -1, currentLeaderEpoch: -1, lastFetchedEpoch: -1, sessionEpoch: -1 },
  ...{ maxBytes: 1e6, partitionMaxBytes: 1e6, timestamp: -1, responsePartitionLimit: 2000 },
  ...{ generationIdOrMemberEpoch: -1, generationId: -1, durationFilter: -1 },
  ...{ sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 1, protocolType: 'consumer' },
  ...{ numPartitions: -1, replicationFactor: -1, resourceType: 2, resourcePatternType: 3 },
  ...{ principal: 'User:ann', host: '*', operation: 3, permissionType: 3 },
  ...{ mechanism: 1, entityType: 'user', remove: true },
}
const NAMES = /^(name|topic|resourceName|entityName|key|groupId|memberId)$/
const INDEXES = /^(index|partition|partitionIndex)$/
/** These lists stay empty unless they are the long one. */
const OPTIONAL = /^(assignments|configs|deletions|upsertions|forgottenTopicsData)$/

function fieldsIn(fields: Fields, version: number): [string, Type<unknown>][] {
  return Object.entries(fields).filter(
    ([, { versions }]) => !versions || (version >= versions[0] && version <= versions[1]),
  )
}

/** The way to each list, as names of fields. */
export function listsIn(fields: Fields, version: number): string[][] {
  return fieldsIn(fields, version)
    .filter(([, type]) => type.name === '[]')
    .flatMap(([name, type]) => [
      [name],
      ...listsIn(type.fields ?? {}, version).map(path => [name, ...path]),
    ])
}

export interface Shape {
  readonly api: ApiName
  readonly version: number
  readonly length: number
  /** The first entry of a list names this topic, and the others name unknown ones. */
  readonly topic: { readonly name: string; readonly topicId: string }
}

/** @param path to the long list; other lists have one entry */
export function wideSketch(shape: Shape, fields: Fields, path: string[], index = 0): Struct {
  const { api, version, topic } = shape
  const nameAt = (i: number): string => (i === 0 ? topic.name : `unknown-${i}`)
  const sketch: Struct = {}
  for (const [name, type] of fieldsIn(fields, version)) {
    const isOnPath = path[0] === name
    if (type.name === '[]' && (isOnPath || !OPTIONAL.test(name))) {
      const length = isOnPath && path.length === 1 ? shape.length : 1
      sketch[name] = Array.from({ length }, (_, i) => {
        if (type.fields) return wideSketch(shape, type.fields, isOnPath ? path.slice(1) : [], i)
        return type.element?.name === 'string' ? nameAt(i) : i
      })
    } else if (NAMES.test(name)) sketch[name] = nameAt(index)
    else if (INDEXES.test(name)) sketch[name] = index
    else if (name === 'value' && type.name === 'string') sketch[name] = '1'
    else if (name === 'topicId' && api !== 'Metadata' && api !== 'DeleteTopics') {
      sketch[name] = topic.topicId
    } else if (name in USUAL) sketch[name] = USUAL[name]
  }
  return sketch
}
