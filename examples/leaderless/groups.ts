/**
 * Consumer groups of one member, because kafkajs reads only in a group. Each consumer is told that
 * it is alone, and assigns all partitions to itself. Committed offsets are records of the store.
 */
import type { Metastore } from 'waymark'
import type { Handlers } from './messages.ts'
import type { Topics } from './topics.ts'

export function groupHandlers(store: Metastore, topics: Topics) {
  const offsets = store.records('offsets')
  const memberId = 'only-member'
  return {
    joinGroup({ protocols: [{ protocol, subscription }] }) {
      const members = [{ memberId, subscription }]
      return { generation: 1, protocol, leaderId: memberId, memberId, members }
    },
    syncGroup: ({ members }) => ({ assignment: members[0]?.assignment }),
    heartbeat: () => ({}),
    leaveGroup: () => ({}),

    async offsetCommit(request) {
      for (const { topicPartition, offset } of topics.entriesOf(request)) {
        await offsets.put(topicPartition, request.group, Buffer.from(String(offset)))
      }
      return request
    },

    async offsetFetch(request) {
      for (const entry of topics.entriesOf(request)) {
        const stored = await offsets.get(entry.topicPartition, request.group)
        Object.assign(entry, { offset: stored && Number(Buffer.from(stored).toString()) })
      }
      return request
    },
  } satisfies Partial<Handlers>
}
