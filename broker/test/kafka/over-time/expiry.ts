/** Cases in which offsets expire, or stay. */
import type { Case, Committer, Stage } from './common.ts'

const DAY_MS = 86_400_000

function withMember(join: (stage: Stage) => Promise<Committer>, expected: string[]): Case {
  return {
    async *run(stage) {
      await stage.commit(['a0', 'b0'], await join(stage))
      yield 'retention over'
      return await stage.offsets()
    },
    expected,
  }
}

export const EXPIRY: Record<string, Case> = {
  'without members, offsets expire one by one': {
    async *run(stage) {
      await stage.commit(['a0', 'a1'])
      yield 'retention nearly over'
      await stage.commit(['a1'])
      yield 'retention over'
      return await stage.offsets()
    },
    expected: ['a1'],
  },
  'a group goes with its last offset': {
    async *run(stage) {
      await stage.commit(['a0'])
      const before = await stage.state()
      yield 'retention over'
      return [before, await stage.state()]
    },
    expected: ['Empty', undefined],
  },
  'a commit sets its own retention, longer or shorter': {
    async *run(stage) {
      await stage.commit(['a0'], { retentionTimeMs: DAY_MS })
      yield 'retention nearly over'
      await stage.commit(['a1'], { retentionTimeMs: 1 })
      yield 'retention over'
      return await stage.offsets()
    },
    expected: ['a0'],
  },
  'offsets go with their topic, also if its name comes again': {
    async *run(stage) {
      await stage.commit(['a0', 'b0'], { retentionTimeMs: DAY_MS })
      await stage.side.ask('DeleteTopics', 4, { topicNames: [stage.topic('b')], timeoutMs: 60_000 })
      yield 'retention nearly over'
      await stage.createTopics('b')
      yield 'retention over'
      return await stage.offsets()
    },
    expected: ['a0'],
  },
  'a classic group keeps the offsets of its topics': withMember(
    stage => stage.joinClassic(),
    ['a0'],
  ),
  'a classic group of another type keeps all': withMember(
    stage => stage.joinClassic({ protocolType: 'connect' }),
    ['a0', 'b0'],
  ),
  'a group of KIP-848 keeps the offsets of its topics': withMember(
    stage => stage.joinConsumer(),
    ['a0'],
  ),
  'a group of KIP-848 keeps the offsets of its pattern': withMember(
    stage =>
      stage.joinConsumer({ subscribedTopicNames: [], subscribedTopicRegex: stage.topic('b') }),
    ['b0'],
  ),
  'in a classic group, the retention begins when the last member leaves': {
    async *run(stage) {
      const member = await stage.joinClassic()
      await stage.commit(['a0'], member)
      yield 'retention nearly over'
      await stage.side.ask('LeaveGroup', 2, { groupId: stage.groupId, memberId: member.memberId })
      yield 'retention over'
      return [await stage.state(), await stage.offsets()]
    },
    expected: ['Empty', ['a0']],
  },
  'a difference: in a group of KIP-848 it does so too, where Kafka counts from the commit': {
    async *run(stage) {
      await stage.commit(['a0'], await stage.joinConsumer())
      yield 'retention nearly over'
      await stage.beat({ memberEpoch: -1 })
      yield 'retention over'
      return await stage.offsets()
    },
    expected: [],
    ours: ['a0'],
  },
  'an open transaction keeps the offsets that it would replace': {
    async *run(stage) {
      await stage.commit(['a0', 'a1'])
      await stage.begin(['a0'])
      yield 'retention over'
      return await stage.offsets()
    },
    expected: ['a0'],
  },
}
