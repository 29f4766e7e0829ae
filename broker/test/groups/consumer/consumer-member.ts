/** A member of the consumer protocol that sends a heartbeat when it is told to, and obeys at once. */
import type { Share } from '../../../src/groups/consumer/member-rows.ts'
import type { ResponseOf } from '../../../src/protocol/apis.ts'
import { ERROR } from '../../../src/protocol/errors.ts'
import type { ConsumerHeartbeat } from '../../../src/protocol/messages/consumer-groups.ts'

export type HeartbeatResponse = ResponseOf<'ConsumerGroupHeartbeat'>
export type HeartbeatFields = Partial<ConsumerHeartbeat>
type Send = (request: ConsumerHeartbeat) => Promise<HeartbeatResponse>

export const REBALANCE_MS = 60_000
/** After these errors a member gives up its partitions, and joins again. */
const FENCED: readonly number[] = [ERROR.UNKNOWN_MEMBER_ID, ERROR.FENCED_MEMBER_EPOCH]

export class ConsumerMember {
  /** Replace it to reach another coordinator. */
  send: Send
  /** Each heartbeat has all of them. */
  readonly fields: ConsumerHeartbeat

  constructor(send: Send, memberId: string, fields: HeartbeatFields = {}) {
    this.send = send
    this.fields = {
      ...{ groupId: 'g', memberId, memberEpoch: 0, instanceId: null, rackId: null },
      ...{ rebalanceTimeoutMs: REBALANCE_MS, subscribedTopicNames: ['t'] },
      ...{ subscribedTopicRegex: null, serverAssignor: null, topicPartitions: [], ...fields },
    }
  }

  get epoch(): number {
    return this.fields.memberEpoch
  }

  get owned(): Share[] {
    return this.fields.topicPartitions ?? []
  }

  /** The numbers of its partitions, of whatever topic. */
  get partitions(): number[] {
    return this.owned.flatMap(({ partitions }) => partitions)
  }

  /** Sends a heartbeat, and ignores the answer. */
  ask(fields: HeartbeatFields = {}): Promise<HeartbeatResponse> {
    return this.send({ ...this.fields, ...fields })
  }

  async beat(fields: HeartbeatFields = {}): Promise<HeartbeatResponse> {
    const answer = await this.ask(fields)
    const { errorCode, memberEpoch, assignment } = answer
    if (FENCED.includes(errorCode))
      Object.assign(this.fields, { memberEpoch: 0, topicPartitions: [] })
    if (errorCode !== ERROR.NONE) return answer
    const topicPartitions = assignment?.topicPartitions ?? this.owned
    Object.assign(this.fields, { memberEpoch, topicPartitions })
    return answer
  }
}

/** Rounds of heartbeats: members join, hear what to give up, report that, and get the rest. */
export async function settle(...members: readonly ConsumerMember[]): Promise<void> {
  for (let round = 0; round < 4; round++) {
    for (const member of members) {
      const { errorCode, errorMessage } = await member.beat()
      if (errorCode !== ERROR.NONE) throw new Error(`a heartbeat got ${errorCode}: ${errorMessage}`)
    }
  }
}
