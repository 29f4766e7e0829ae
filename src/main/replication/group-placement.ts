/** Takes a group that this node leads to other voters, step by step (placement.ts). */
import type { ConfigChange } from '../../codec/raft/config-change.ts'
import type { RaftGroup } from '../raft/raft-group.ts'
import { LAG_MS_MAX, nextVoters, placementStep } from './placement.ts'

export interface GroupPlacementOptions {
  readonly nodeId: number
  readonly core: Pick<RaftGroup, 'status' | 'term' | 'lastIndex'>
  readonly electionTimeoutMs: number
  /** Monotonic milliseconds. */
  readonly now: () => number
  readonly appliedIndex: () => number
  /** @returns whether the change was taken */
  readonly propose: (change: ConfigChange) => boolean
}

export class GroupPlacement {
  readonly #options: GroupPlacementOptions
  /** The void change behind the last placement; see #isSealed(). */
  #seal: { readonly term: number; readonly index: number } | undefined
  /** See #goal(). */
  #round = { index: 0, endsMs: Number.NEGATIVE_INFINITY }

  constructor(options: GroupPlacementOptions) {
    this.#options = options
  }

  /**
   * Makes the next step to other voters (nextVoters()).
   * @returns whether it was the last one; undefined when too many candidates are down
   */
  step(count: number, candidates: readonly number[]): boolean | undefined {
    const { core, propose } = this.#options
    const { configuration, progress, applied } = core.status()
    // A transfer refuses the end of a joint configuration. If the transfer fails, the core retries
    // only after its next entry, which an idle group never gets.
    if (configuration.autoLeave && applied === core.lastIndex) {
      propose({ transition: 'auto', changes: [] })
      return false
    }
    const voters = nextVoters(count, candidates, configuration.voters)
    if (voters === undefined) return undefined
    const matchOf = (member: number): number => {
      const known = progress.get(member)
      return known?.isActive === true ? known.match : 0
    }
    const step = placementStep(configuration, voters, this.#goal(), matchOf)
    if (step === 'done') return this.#isSealed()
    this.#seal = undefined
    if (step !== 'wait') propose(step)
    return false
  }

  /**
   * The entry that a learner must reach. Under load a far one is never near the end of the log. So
   * it gets rounds of a fixed length, for the entries of their beginning (dissertation 4.2.1).
   */
  #goal(): number {
    const { core, now, electionTimeoutMs } = this.#options
    if (now() >= this.#round.endsMs) {
      this.#round = {
        index: core.lastIndex,
        endsMs: now() + Math.max(electionTimeoutMs, LAG_MS_MAX),
      }
    }
    return this.#round.index
  }

  /**
   * A voter that restarts with a change at the end of its log does not know that it is committed,
   * and may ask removed members for votes. A void change behind it says so (log-storage.ts).
   */
  #isSealed(): boolean {
    const { nodeId, core, appliedIndex, propose } = this.#options
    if (this.#seal?.term === core.term) return appliedIndex() >= this.#seal.index
    const changes = [{ operation: 'update', member: nodeId } as const]
    if (propose({ transition: 'auto', changes })) {
      this.#seal = { term: core.term, index: core.lastIndex }
    }
    return false
  }
}
