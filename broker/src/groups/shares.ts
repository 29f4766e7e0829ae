/** The assignments that the leader of a classic group sends with SyncGroup. */
import type { Walk } from '../base/in-slices.ts'
import type { SyncGroupRequest } from '../protocol/messages/groups.ts'

export interface Shares {
  /** The last one for each member id. */
  readonly byMember: ReadonlyMap<string, Uint8Array>
  /** The size of all that were sent. */
  readonly sizeBytes: number
}

/** A SyncGroup request. The coordinator has read its assignments beforehand. */
export type Syncing = SyncGroupRequest & { readonly shares?: Shares }

export function* sharesOf({ assignments, shares }: Syncing): Walk<Shares> {
  if (shares !== undefined) return shares
  const byMember = new Map<string, Uint8Array>()
  let sizeBytes = 0
  for (const { memberId, assignment } of assignments) {
    byMember.set(memberId, assignment)
    sizeBytes += assignment.length
    yield
  }
  return { byMember, sizeBytes }
}
