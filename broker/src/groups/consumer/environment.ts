/** All that a group of the consumer protocol needs from outside. */
import type { KafkaError } from '../../protocol/errors.ts'
import type { GroupEnvironment } from '../members.ts'
import type { GroupRow } from '../rows.ts'
import type { Consumer } from './member-rows.ts'
import type { TopicSource } from './subscriptions.ts'

export interface GroupTimes {
  readonly sessionMs: number
  readonly heartbeatMs: number
}

export interface ConsumerEnvironment
  extends TopicSource,
    Pick<GroupEnvironment, 'now' | 'after' | 'onRebalance'> {
  times(): GroupTimes
  /** Makes room for a group that grows. @throws KafkaError */
  admit(sizeBytes: number, isNewMember: boolean): void
  /** The group has no room for its topics as they are now, and keeps its targets. */
  onPostponed(reason: KafkaError): void
  /** Stores the group and these members in one write. A member that is undefined has left. */
  save(row: GroupRow, members: ReadonlyMap<string, Consumer | undefined>): Promise<void>
}
