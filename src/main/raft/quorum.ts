/**
 * Majorities: what a majority of voters has acknowledged, and whether it has granted its vote. In a
 * joint configuration a majority of each half must agree (paper, section 6).
 */
import type { Configuration } from './configuration.ts'

export type VoteResult = 'pending' | 'lost' | 'won'

/** Returns the number that a voter has acknowledged, or 0. */
export type Acknowledged = (voter: number) => number

/**
 * The greatest number that a majority has acknowledged (figure 2, rules for leaders, last line).
 * @returns Infinity without voters, so that an empty half does not limit the other one
 */
export function majorityAcknowledged(voters: ReadonlySet<number>, of: Acknowledged): number {
  if (voters.size === 0) return Number.POSITIVE_INFINITY
  const sorted: number[] = []
  // Insertion sort: groups have three, five or seven voters.
  for (const voter of voters) {
    const value = of(voter)
    let at = sorted.length
    for (; at > 0 && sorted[at - 1] > value; at--) sorted[at] = sorted[at - 1]
    sorted[at] = value
  }
  return sorted[(sorted.length - 1) >> 1]
}

/** Without voters the vote is won, so that the other half decides. */
export function majorityVote(
  voters: ReadonlySet<number>,
  votes: ReadonlyMap<number, boolean>,
): VoteResult {
  let yes = 0
  let missing = 0
  for (const voter of voters) {
    const vote = votes.get(voter)
    if (vote === undefined) missing++
    else if (vote) yes++
  }
  const needed = (voters.size >> 1) + 1
  if (voters.size === 0 || yes >= needed) return 'won'
  return yes + missing >= needed ? 'pending' : 'lost'
}

/** Both halves of a configuration. The outgoing one is empty unless it is joint. */
export type JointVoters = Pick<Configuration, 'incoming' | 'outgoing'>

export function jointAcknowledged(voters: JointVoters, of: Acknowledged): number {
  return Math.min(
    majorityAcknowledged(voters.incoming, of),
    majorityAcknowledged(voters.outgoing, of),
  )
}

export function jointVote(voters: JointVoters, votes: ReadonlyMap<number, boolean>): VoteResult {
  const incoming = majorityVote(voters.incoming, votes)
  const outgoing = majorityVote(voters.outgoing, votes)
  if (incoming === outgoing) return incoming
  return incoming === 'lost' || outgoing === 'lost' ? 'lost' : 'pending'
}
