/** Finds the fields in which two answers differ. Items of lists are paired by their names. */
import { isDeepStrictEqual } from 'node:util'
import { isStruct } from './names.ts'

/** The fields that tell what an item is about. */
const KEYS = [
  ...['key', 'groupId', 'resourceType', 'resourceName', 'name', 'topic', 'memberId', 'apiKey'],
  ...['index', 'partitionIndex', 'partition', 'batchIndex', 'partitionId'],
  ...['transactionalId', 'user', 'mechanism', 'entityType', 'entityName'],
  ...['patternType', 'principal', 'operation', 'permissionType'],
]
/** Lists whose order means something. They are compared as a whole. */
const ORDERED = ['synonyms']

export interface Mismatch {
  /** Fields, and the keys of items: ['topics', 'orders', 'partitions', '0', 'offset']. */
  readonly path: readonly string[]
  /** undefined: the item is missing. */
  readonly kafka: unknown
  readonly ours: unknown
}

type Struct = Readonly<Record<string, unknown>>

/**
 * Where two error codes differ, the fields beside them are not compared.
 * @param isForeign tells the keys of items that other sequences have left
 */
export function mismatches(
  kafka: unknown,
  ours: unknown,
  isForeign: (key: string) => boolean,
  path: readonly string[] = [],
): Mismatch[] {
  const inner = (a: Struct, b: Struct, keys: Iterable<string>): Mismatch[] =>
    [...new Set(keys)].flatMap(key => mismatches(a[key], b[key], isForeign, [...path, key]))
  if (isItems(kafka) && isItems(ours) && !ORDERED.includes(path.at(-1) ?? '')) {
    const [a, b] = [byKey(kafka), byKey(ours)]
    const keys = [...Object.keys(a), ...Object.keys(b)].filter(key => !isForeign(key))
    return inner(a, b, keys)
  }
  if (isStruct(kafka) && isStruct(ours)) {
    if (kafka.errorCode !== ours.errorCode) return inner(kafka, ours, ['errorCode'])
    return inner(kafka, ours, [...Object.keys(kafka), ...Object.keys(ours)])
  }
  return isDeepStrictEqual(kafka, ours) ? [] : [{ path, kafka, ours }]
}

function isItems(value: unknown): value is Struct[] {
  return Array.isArray(value) && value.every(isStruct)
}

/** The partitions of a topic that comes twice are joined. Other items that come twice get a "+". */
function byKey(items: readonly Struct[]): Record<string, Struct> {
  const keyed: Record<string, Struct> = Object.create(null)
  for (const item of items) {
    // The host of a rule tells it from others. That of a broker does not.
    const fields = 'principal' in item ? [...KEYS, 'host'] : KEYS
    const parts = fields.map(field => item[field] ?? '').filter(part => part !== '')
    if (isItems(item.entity)) parts.push(...Object.keys(byKey(item.entity)).sort())
    let key = parts.join(' ') || String(item.topicId ?? item.producerId ?? '')
    const before = keyed[key]?.partitions
    if (Array.isArray(before) && !('errorCode' in item)) {
      keyed[key] = { ...item, partitions: before.concat(item.partitions) }
      continue
    }
    while (key in keyed) key += '+'
    keyed[key] = item
  }
  return keyed
}
