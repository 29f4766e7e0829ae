/** The argument of Metastore.addTransientRecords(), and its translation into keys of rows. */
import type { TopicPartition } from '../../api.ts'
import { KeyBuilder } from '../../codec/keys.ts'
import { checkEach, checkFunction, checkObject } from '../base/checks.ts'
import type { Logger } from '../base/logger.ts'
import { type RecordKey, recordKey, recordKind } from '../base/record-checks.ts'
import type { TransientSource } from '../storage/transient-rows.ts'
import type { Router } from './router.ts'

/** The records of a partition from `gte` up to, but not including, `lt`. */
export interface DeletedRecords {
  topicPartition: TopicPartition
  gte: RecordKey
  lt: RecordKey
}

/** Records of one kind that you delete moments after you have put them. */
export interface TransientRecords {
  kind: string
  /**
   * Ranges in which acknowledged writes have deleted every record, and which never get one again.
   * The store does not check that: a record in such a range may be lost.
   */
  deletedIn(shard: number): DeletedRecords[]
  /**
   * Resolves when the records that the shard has now are deleted. A flush waits for that, at most a
   * second. Return undefined if the flush should not wait.
   */
  whenDeleted(shard: number): Promise<unknown> | undefined
}

const keys = new KeyBuilder()

/** A function of `records` that fails is logged, and stops no flush. @throws INVALID_REQUEST */
export function transientSource(
  records: TransientRecords,
  router: Router,
  logger: Logger,
): TransientSource {
  checkObject(records, 'records')
  const kind = recordKind(records.kind, 'records.kind')
  checkFunction(records.deletedIn, 'records.deletedIn')
  checkFunction(records.whenDeleted, 'records.whenDeleted')
  const rangeOf = (range: DeletedRecords, field: string) => {
    checkObject(range, field)
    const { tp } = router.route(range.topicPartition, `${field}.topicPartition`)
    const gte = keys.record(tp, kind, recordKey(range.gte, `${field}.gte`))
    return { gte, lt: keys.record(tp, kind, recordKey(range.lt, `${field}.lt`)) }
  }
  const guarded = <T>(shard: number, call: () => T): T | undefined => {
    try {
      return call()
    } catch (err) {
      logger.warn({ shard, err }, 'a function of addTransientRecords() has failed')
      return undefined
    }
  }
  return {
    deletedIn: shard =>
      guarded(shard, () => checkEach(records.deletedIn(shard), 'deletedIn()', rangeOf)) ?? [],
    whenDeleted: shard => guarded(shard, () => records.whenDeleted(shard)),
  }
}
