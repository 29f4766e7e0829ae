/** Beats and their answers (resting.ts) as Raft messages. */
import { GROUP_MAX } from '../../codec/raft/raft-messages.ts'
import type { Message } from '../raft/message.ts'

/** Beats and their answers are sent as entries of these kinds in this group. */
export const BEAT_GROUP: number = GROUP_MAX
export const BEAT = 0
export const AWAKE = 1

/** Whether a member answers the message from its main thread alone, within a tick. */
export function asksMember(group: number, { type, entries }: Message): boolean {
  return group === BEAT_GROUP ? entries.some(({ kind }) => kind === BEAT) : type === 'heartbeat'
}

/** Whether the message answers a leader. */
export function answersLeader({ group, message }: { group: number; message: Message }): boolean {
  const { type, entries } = message
  if (group === BEAT_GROUP) return entries.some(({ kind }) => kind === AWAKE)
  return type === 'heartbeatResponse' || type === 'appendResponse'
}
