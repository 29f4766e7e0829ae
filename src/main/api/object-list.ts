/** listObjects(): puts a page of a shard's objects together from short reads. */
import type { ListedObject, ObjectList, ObjectQuery, ReadOptions } from '../../api.ts'
import { checkId } from '../base/checks.ts'
import type { SteppedCalls } from '../base/stepped-calls.ts'
import { integer, optional, readFields, withDefault } from '../options/fields.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import type { ApiShard } from './router.ts'

const LIMIT_DEFAULT = 1000
const LIMIT_MAX = 100_000

/** @throws INVALID_REQUEST; the errors of reads */
export function listObjects(
  shard: ApiShard,
  query: ObjectQuery,
  steps: SteppedCalls,
  consistency: ReadOptions['consistency'],
  limits: CallLimits | undefined,
): Promise<ObjectList> {
  const { after, limit } = readFields<{ after?: Uint8Array; limit: number }>(query, 'query', {
    // A copy: the caller may use its array again at once.
    after: optional((id, name) => new Uint8Array(checkId(id, name))),
    limit: withDefault(LIMIT_DEFAULT, integer(1, LIMIT_MAX)),
  })
  return steps.run(async () => {
    const objects: ListedObject[] = []
    let next = after
    do {
      const scan = await shard.read('scanObjects', next, undefined, consistency, limits)
      steps.stepped()
      objects.push(...scan.objects)
      next = scan.next
    } while (next !== undefined && objects.length <= limit)
    return { objects: objects.slice(0, limit), endOfStream: objects.length <= limit }
  })
}
