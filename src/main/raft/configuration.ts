/**
 * Configuration: the members of a group and their roles (dissertation 4.2.1 for learners, 4.3 for
 * joint configurations). The core keeps it as sets; snapshots carry it as lists (ConfState).
 *
 * Invariants:
 * 1. No member is both a learner and a voter of either half.
 * 2. All learnersNext are voters of the outgoing half.
 * 3. Without an outgoing half there are no learnersNext and no autoLeave.
 */
import type { ConfState } from '../../codec/raft/conf-state.ts'

export type { ConfState }

export interface Configuration {
  /** ConfState.voters */
  readonly incoming: ReadonlySet<number>
  /** ConfState.votersOutgoing */
  readonly outgoing: ReadonlySet<number>
  readonly learners: ReadonlySet<number>
  readonly learnersNext: ReadonlySet<number>
  readonly autoLeave: boolean
}

export const EMPTY_CONF_STATE: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

export function configurationOf(state: ConfState): Configuration {
  return {
    incoming: new Set(state.voters),
    outgoing: new Set(state.votersOutgoing),
    learners: new Set(state.learners),
    learnersNext: new Set(state.learnersNext),
    autoLeave: state.autoLeave,
  }
}

/** Ids ascend in all lists. */
export function confStateOf(configuration: Configuration): ConfState {
  return {
    voters: ascending(configuration.incoming),
    votersOutgoing: ascending(configuration.outgoing),
    learners: ascending(configuration.learners),
    learnersNext: ascending(configuration.learnersNext),
    autoLeave: configuration.autoLeave,
  }
}

export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoing.size > 0
}

/** A voter of either half. */
export function isVoter(configuration: Configuration, member: number): boolean {
  return configuration.incoming.has(member) || configuration.outgoing.has(member)
}

/** Whether the member is a majority by itself. */
export function isOnlyVoter({ voters, votersOutgoing }: ConfState, member: number): boolean {
  return voters.length === 1 && voters[0] === member && votersOutgoing.length === 0
}

/** 0 if this node does not know the members. In a joint configuration some count twice. */
export function memberCount({ voters, votersOutgoing, learners }: ConfState): number {
  return voters.length + votersOutgoing.length + learners.length
}

/** Voters of both halves, ascending. */
export function allVoters(configuration: Configuration): number[] {
  return ascending(new Set([...configuration.incoming, ...configuration.outgoing]))
}

export function ascending(ids: Iterable<number>): number[] {
  return [...ids].sort((a, b) => a - b)
}
