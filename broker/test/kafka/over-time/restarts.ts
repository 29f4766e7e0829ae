/** Cases of what outlasts a restart, and of the sessions that begin with it. */
import { ERROR } from '../../../src/protocol/errors.ts'
import { batchBytes, type NewBatch } from '../../batches.ts'
import { RESOURCE } from '../sequences/common.ts'
import { type Case, SESSION_MS, type Stage } from './common.ts'

const { NONE } = ERROR
const GROUP_RESOURCE = 32

/** To partition 0 of `a`. @returns the error code and the base offset */
async function produce(
  stage: Stage,
  { transactionalId = null, ...batch }: NewBatch & { transactionalId?: string | null },
): Promise<number[]> {
  const records = [batchBytes({ ...batch, timestamps: [Date.now()] })]
  const topicData = [{ name: stage.topic('a'), partitionData: [{ records }] }]
  const request = { transactionalId, acks: -1, timeoutMs: 60_000, topicData }
  const answer = await stage.side.ask('Produce', 9, request)
  const [{ errorCode, baseOffset }] = answer.responses[0].partitionResponses
  return [errorCode, baseOffset]
}

function transaction(isCommitted: boolean): Case {
  return {
    async *run(stage) {
      const { side, groupId } = stage
      // The member keeps the offset from expiring, however long the restart takes.
      await stage.joinClassic()
      const producer = await stage.begin(['a0'])
      await produce(stage, { ...producer, isTransactional: true, baseSequence: 0 })
      yield 'restarted'
      const topics = [{ name: stage.topic('a'), partitionIndexes: [0] }]
      const fetched = await side.ask('OffsetFetch', 7, { groupId, topics, requireStable: true })
      const open = [await stage.end('a'), fetched.topics[0].partitions[0].errorCode]
      const next = await produce(stage, { ...producer, isTransactional: true, baseSequence: 1 })
      await stage.endTransaction(producer, isCommitted)
      yield 'retention over'
      return { open, next, end: await stage.end('a'), offsets: await stage.offsets() }
    },
    expected: {
      ...{ open: [0, ERROR.UNSTABLE_OFFSET_COMMIT], next: [NONE, 1] },
      ...{ end: 3, offsets: isCommitted ? ['a0'] : [] },
    },
  }
}

export const RESTARTS: Record<string, Case> = {
  'a topic keeps its id, partitions, configs and records': {
    async *run(stage) {
      const { side } = stage
      const name = stage.topic('a')
      const describe = async (): Promise<[string, number]> => {
        const [topic] = (await side.ask('Metadata', 12, { topics: [{ name }] })).topics
        return [topic.topicId, topic.partitions.length]
      }
      const [idBefore] = await describe()
      await produce(stage, {})
      yield 'restarted'
      const end = await stage.end('a')
      const [id, partitions] = await describe()
      const resource = { resourceType: RESOURCE.TOPIC, resourceName: name }
      const resources = [{ ...resource, configurationKeys: ['retention.ms'] }]
      const { results } = await side.ask('DescribeConfigs', 4, { resources })
      return [id === idBefore, partitions, results[0].configs[0].value, end]
    },
    expected: [true, 2, '-1', 1],
  },
  'a producer goes on with its sequence': {
    async *run(stage) {
      const { producerId, producerEpoch } = await stage.side.ask('InitProducerId', 4, {})
      const send = (baseSequence: number): Promise<number[]> =>
        produce(stage, { producerId, producerEpoch, baseSequence })
      await send(0)
      await send(1)
      yield 'restarted'
      await stage.end('a')
      return { repeated: await send(1), gap: await send(3), next: await send(2) }
    },
    expected: {
      repeated: [NONE, 1],
      gap: [ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER, -1],
      next: [NONE, 2],
    },
  },
  'an open transaction can be committed': transaction(true),
  'an open transaction can be aborted': transaction(false),
  'a classic member keeps its generation, assignment and offsets': {
    async *run(stage) {
      const { side, groupId } = stage
      const member = await stage.joinClassic()
      await stage.commit(['a0'], member)
      yield 'restarted'
      const request = { groupId, ...member, generationId: member.generationIdOrMemberEpoch }
      const { errorCode } = await side.ask('Heartbeat', 4, request)
      const { assignment } = await side.ask('SyncGroup', 3, request)
      await stage.commit(['a1'], member)
      return [errorCode, Buffer.from(assignment).toString(), await stage.offsets()]
    },
    expected: [NONE, 'all', ['a0', 'a1']],
  },
  'a classic static member comes back without a rebalance, and fences its former self': {
    async *run(stage) {
      const { side, groupId } = stage
      const groupInstanceId = 'pod'
      const first = await stage.joinClassic({ groupInstanceId })
      yield 'restarted'
      const { generationIdOrMemberEpoch: generationId } = await stage.joinClassic({
        groupInstanceId,
      })
      const request = { groupId, groupInstanceId, memberId: first.memberId, generationId }
      return [generationId, (await side.ask('Heartbeat', 4, request)).errorCode]
    },
    expected: [1, ERROR.FENCED_INSTANCE_ID],
  },
  'a member of KIP-848 keeps its epoch, its partitions and its instance id': {
    async *run(stage) {
      const instanceId = 'pod'
      const { memberEpoch } = await stage.beat({ instanceId })
      yield 'restarted'
      const rival = await stage.beat({ instanceId, memberId: 'rival' })
      const answer = await stage.beat({ instanceId, memberEpoch })
      const partitions = answer.assignment?.topicPartitions[0].partitions.toSorted()
      return [rival.errorCode, answer.memberEpoch - memberEpoch, partitions]
    },
    expected: [ERROR.UNRELEASED_INSTANCE_ID, 0, [0, 1]],
  },
  'a dead classic member is gone when its group is first asked for': {
    async *run(stage) {
      await stage.joinClassic({ sessionTimeoutMs: SESSION_MS.short })
      yield 'retention over'
      await stage.commit(['a0'])
      return await stage.state()
    },
    expected: 'Empty',
  },
  'the successor of a dead static member of KIP-848 gets its partitions': {
    async *run(stage) {
      const { side, groupId } = stage
      const configs = [{ name: 'consumer.session.timeout.ms', value: `${SESSION_MS.short}` }]
      const resources = [{ resourceType: GROUP_RESOURCE, resourceName: groupId, configs }]
      await side.ask('IncrementalAlterConfigs', 1, { resources })
      await side.awaitMetadata()
      await stage.joinConsumer({ instanceId: 'pod' })
      yield 'retention over'
      const { errorCode, assignment } = await stage.beat({ instanceId: 'pod', memberId: 'next' })
      return [errorCode, assignment?.topicPartitions[0].partitions.toSorted()]
    },
    expected: [NONE, [0, 1]],
  },
}
