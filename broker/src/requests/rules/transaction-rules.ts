/** The rules of the APIs about transactions. */

import { ERROR, type ErrorCode } from '../../protocol/errors.ts'
import { OPERATION, RESOURCE } from '../../security/acls/codes.ts'
import { hasPartition } from '../groups.ts'
import type { RuleOf } from './access.ts'

const { DESCRIBE, READ, WRITE } = OPERATION
const { TOPIC, TRANSACTIONAL_ID } = RESOURCE

/** Partitions are added all or none, so one refused topic stops the others too. */
export const addPartitions: RuleOf<'AddPartitionsToTxn'> = (access, request) =>
  access.unless(access.transactionalId(WRITE, request.v3AndBelowTransactionalId), async () => {
    const topics = request.v3AndBelowTopics
    const denials = topics.map(({ name }) => access.topic(WRITE, name))
    if (denials.every(denial => denial === undefined)) return await access.handle()
    const codeOf = (name: string, partition: number): ErrorCode => {
      const exists = hasPartition(access.broker.topics.get(name), partition)
      return exists ? ERROR.OPERATION_NOT_ATTEMPTED : ERROR.UNKNOWN_TOPIC_OR_PARTITION
    }
    const resultsByTopicV3AndBelow = topics.map(({ name, partitions }, i) => ({
      name,
      resultsByPartition: partitions.map(partitionIndex => ({
        partitionIndex,
        partitionErrorCode: denials[i]?.errorCode ?? codeOf(name, partitionIndex),
      })),
    }))
    return { ...access.emptyAnswer(), resultsByTopicV3AndBelow }
  })

export const addOffsets: RuleOf<'AddOffsetsToTxn'> = (access, { transactionalId, groupId }) =>
  access.unless(access.transactionalId(WRITE, transactionalId) ?? access.group(READ, groupId))

export const offsetCommit: RuleOf<'TxnOffsetCommit'> = (access, { transactionalId, groupId }) =>
  access.unless(access.transactionalId(WRITE, transactionalId) ?? access.group(READ, groupId), () =>
    access.inParts('topics', 'topics', ({ name }) => access.topic(READ, name)),
  )

export const describe: RuleOf<'DescribeTransactions'> = async access => {
  const answer = await access.inParts('transactionalIds', 'transactionStates', id =>
    access.transactionalId(DESCRIBE, id),
  )
  const transactionStates = answer.transactionStates.map(state => ({
    ...state,
    topics: state.topics.filter(({ topic }) => access.mayDescribe(TOPIC, topic)),
  }))
  return { ...answer, transactionStates }
}

export const list: RuleOf<'ListTransactions'> = async access => {
  const answer = await access.handle()
  const transactionStates = answer.transactionStates.filter(({ transactionalId }) =>
    access.mayDescribe(TRANSACTIONAL_ID, transactionalId),
  )
  return { ...answer, transactionStates }
}
