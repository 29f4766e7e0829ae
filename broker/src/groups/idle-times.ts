/** Since when a group is not used, in milliseconds since 1970. Offsets expire by these times. */
import type { GroupRow } from './rows.ts'

export type IdleTimes = Pick<GroupRow, 'idleSince' | 'emptySince'>

/** @param row undefined: the group is new */
export function idleTimesOf(row: GroupRow | undefined, now: number): IdleTimes {
  const { idleSince = now, emptySince } = row ?? {}
  return emptySince === undefined ? { idleSince } : { idleSince, emptySince }
}

/** The times of an empty group that gets a commit. */
export function afterCommit(
  { protocolType, idleSince, emptySince }: GroupRow,
  now: number,
): IdleTimes {
  const hadMembers = protocolType !== ''
  return hadMembers ? { idleSince: now, emptySince: emptySince ?? idleSince } : { idleSince: now }
}
