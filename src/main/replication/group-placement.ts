/**
 * Takes a group that this node leads to other voters, step by step (placement.ts).
 *
 * Invariant: the voters change only if a majority of the next ones has just acknowledged an entry.
 * The old majority alone can commit the change, but without the new one nobody could undo it.
 */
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

/**
 * Whether the group has its voters. Undefined: too many candidates are down. A list: the next
 * voters lack a majority, because these have not acknowledged an entry yet.
 */
export type Placed = boolean | undefined | number[]

const NO_PROPOSAL = { term: -1, index: 0, endsMs: Number.NEGATIVE_INFINITY }

export class GroupPlacement {
  readonly #options: GroupPlacementOptions
  /** The void change behind the last placement; see #isSealed(). */
  #seal: { readonly term: number; readonly index: number } | undefined
  /** See #goal(). */
  #round = { index: 0, endsMs: Number.NEGATIVE_INFINITY }
  /** The newest entry of the placement under way. It shows who was alive after its start. */
  #proposal = NO_PROPOSAL

  constructor(options: GroupPlacementOptions) {
    this.#options = options
  }

  /** Makes the next step to other voters (nextVoters()). */
  step(count: number, candidates: readonly number[]): Placed {
    const { core, propose, now } = this.#options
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
    if (step === 'done') {
      this.#proposal = NO_PROPOSAL
      return this.#isSealed()
    }
    this.#seal = undefined
    const blocks = (silent: number[]): boolean => 2 * silent.length >= voters.length
    if (step === 'wait') {
      // The caller takes false for progress, and a distant learner lags briefly in every round.
      // So dead voters are reported here too, or the caller's timeout would never expire.
      const unheard = voters.filter(id => configuration.voters.includes(id) && matchOf(id) === 0)
      return blocks(unheard) ? unheard : false
    }
    if (step.changes[0].operation === 'learner') return this.#propose(step)
    const { term, index, endsMs } = this.#proposal
    if (term !== core.term || now() >= endsMs) return this.#propose(this.#voidChange)
    // A slow voter may take as long as the steps keep coming.
    this.#proposal = { term, index, endsMs: this.#roundEndMs }
    const silent = voters.filter(member => matchOf(member) < index)
    if (blocks(silent)) return silent
    return applied < index ? false : this.#propose(step)
  }

  #propose(change: ConfigChange): false {
    const { core, propose } = this.#options
    if (propose(change)) {
      this.#proposal = { term: core.term, index: core.lastIndex, endsMs: this.#roundEndMs }
    }
    return false
  }

  get #voidChange(): ConfigChange {
    return { transition: 'auto', changes: [{ operation: 'update', member: this.#options.nodeId }] }
  }

  /** The end of a round that begins now. */
  get #roundEndMs(): number {
    const { now, electionTimeoutMs } = this.#options
    return now() + Math.max(electionTimeoutMs, LAG_MS_MAX)
  }

  /**
   * The entry that a learner must reach. Under load a far one is never near the end of the log. So
   * it gets rounds of a fixed length, for the entries of their beginning (dissertation 4.2.1).
   */
  #goal(): number {
    const { core, now } = this.#options
    if (now() >= this.#round.endsMs) {
      this.#round = { index: core.lastIndex, endsMs: this.#roundEndMs }
    }
    return this.#round.index
  }

  /**
   * A voter that restarts with a change at the end of its log does not know that it is committed,
   * and may ask removed members for votes. A void change behind it says so (log-storage.ts).
   */
  #isSealed(): boolean {
    const { core, appliedIndex, propose } = this.#options
    if (this.#seal?.term === core.term) return appliedIndex() >= this.#seal.index
    if (propose(this.#voidChange)) this.#seal = { term: core.term, index: core.lastIndex }
    return false
  }
}
