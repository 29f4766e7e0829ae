/**
 * All scenarios on a kernel network. Each returns figures and judges none: the tests assert on the
 * counts, and the benchmark suite `network` reports the times too.
 */
import * as bucket from './bucket-scenarios.ts'
import * as members from './member-scenarios.ts'

export type Figures = Record<string, number>

export interface Settings {
  readonly isEtcd?: boolean
  /** A built checkout of Waymark. Default: this build. */
  readonly checkout?: string | undefined
  /** A test raises it, so that a busy machine causes no election. */
  readonly electionTimeoutMs?: number
}

export interface Job extends Settings {
  readonly scenario: keyof typeof SCENARIOS
}

export const SCENARIOS = { ...members, ...bucket }
