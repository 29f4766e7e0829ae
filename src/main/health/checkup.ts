/**
 * Decides whether one part of this node is sick. It goes by progress, and knows no causes.
 *
 * While the part's work gets on, nothing is done. When it seems to get nowhere, rounds begin: this
 * node tries the part, and if that takes long, other members try theirs as witnesses.
 *
 *   well ── rounds lost in a row ──▶ sick ── rounds passed ──▶ recovering ── probation ──▶ well
 *
 * Invariants
 *  1. A round is lost only if this node's trial began before those of the witnesses, and has not
 *     passed in FACTOR times their time. So a trouble that all members share loses no round, also
 *     when it begins or ends.
 *  2. All times are counted in ticks or steps, of which a late one counts once.
 *  3. A part becomes sick only while its real work gets nowhere.
 */
import type { Trouble } from '../../api.ts'
import { type Pace, type Part, PROBATION, PROBATION_MAX, RELAPSE_WITHIN } from './part.ts'
import { Attempts, OwnTrial } from './trial.ts'

const FACTOR = 4
const LOST_ROUNDS = 3
/** In units of Pace: how long rounds are lost before a part is sick, or pass before it recovers. */
const SICK_AFTER = 1.5
const RECOVERS_AFTER = 2
/** In units: the longest pause between rounds of a costly part that is slow for all members. */
const PAUSE_MAX = 16

export interface Testimony {
  /** The witnesses that have tried. */
  readonly asked: number
  /** The milliseconds of each that has succeeded. */
  readonly passedMs: readonly number[]
}

export interface CheckupOptions {
  readonly pace: Pace
  readonly askWitnesses: (part: Part) => Promise<Testimony>
  /** `trouble` has changed. @param before undefined: the part was well */
  readonly onChange: (checkup: Checkup, before: Trouble | undefined) => void
}

/** shared: neither this node nor enough witnesses have passed. */
type Outcome = 'passed' | 'lost' | 'shared'

export class Checkup {
  readonly attempts: Attempts
  /** Undefined while the part is well. */
  trouble: Trouble | undefined
  /** The witnesses that have passed the last round which needed any. */
  wellWitnesses = 0
  readonly #part: Part
  readonly #options: CheckupOptions
  #ticks = 0
  #isSuspect = false
  /** The tick of the next round; endless during a round. */
  #dueTick = 0
  /** The newest rounds that had the same outcome, and the tick at which the first began. */
  #streak: { outcome: Outcome; rounds: number; sinceTick: number } | undefined
  /** Rounds in a row that have needed witnesses, and were not lost. */
  #slowRounds = 0
  #probation: number = PROBATION
  #wellSinceTick = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(part: Part, options: CheckupOptions) {
    this.attempts = new Attempts(part)
    this.#part = part
    this.#options = options
  }

  tick(): void {
    this.#ticks++
    this.#isSuspect = this.#part.look()
    if (!this.#isSuspect && this.trouble === undefined) this.#streak = undefined
    else if (this.#ticks >= this.#dueTick && !this.attempts.isClogged) void this.#round()
  }

  close(): void {
    this.#isClosed = true
  }

  async #round(): Promise<void> {
    const sinceTick = this.#ticks
    this.#dueTick = Number.POSITIVE_INFINITY
    const found = await this.#compare()
    if (this.#isClosed) return
    if (found === 'passed') this.#part.acquit?.()
    if (found === 'shared') this.#part.share?.()
    const outcome = this.#counted(found)
    if (this.#streak?.outcome !== outcome) this.#streak = { outcome, rounds: 0, sinceTick }
    this.#streak.rounds++
    this.#judge(outcome, this.#streak.rounds, this.#ticks - this.#streak.sinceTick)
    this.#dueTick = this.#ticks + this.#options.pace.ticks(this.#pauseAfter(outcome))
  }

  /** In units. */
  #pauseAfter(outcome: Outcome): number {
    if (outcome === 'lost') {
      this.#slowRounds = 0
      return this.trouble?.state === 'sick' ? 1 : 0
    }
    if (this.#part.isCostly) return Math.min(PAUSE_MAX, 2 ** this.#slowRounds)
    return outcome === 'shared' ? 2 : 1
  }

  async #compare(): Promise<Outcome> {
    const part = this.#part
    const count = this.trouble?.state === 'sick' ? 1 : part.attempts
    const trial = new OwnTrial(this.attempts, count, () => this.#isClosed)
    const graceMs = part.graceMs()
    await trial.wait(graceMs)
    this.#slowRounds = trial.hasPassed ? 0 : this.#slowRounds + 1
    if (trial.hasPassed || this.#isClosed) return 'passed'
    const { asked, passedMs } = await this.#options.askWitnesses(part)
    this.wellWitnesses = passedMs.length
    const areWell = passedMs.length > 0 && 2 * passedMs.length >= asked
    await trial.wait(areWell ? FACTOR * Math.max(...passedMs) - graceMs : this.#options.pace.unitMs)
    return trial.hasPassed ? 'passed' : areWell ? 'lost' : 'shared'
  }

  #counted(outcome: Outcome): Outcome {
    // A member that nobody reaches is down, and the link to it is not to blame.
    if (outcome === 'shared' && this.#part.name === 'link') return 'passed'
    const isUnwell = this.trouble !== undefined && this.trouble.state !== 'shared'
    return this.#isSuspect || isUnwell ? outcome : 'passed'
  }

  /** @param rounds with this outcome in a row, which have taken so many `ticks` */
  #judge(outcome: Outcome, rounds: number, ticks: number): void {
    const state = this.trouble?.state
    const hasLasted = (units: number): boolean => ticks >= this.#options.pace.ticks(units)
    if (outcome === 'lost') {
      if (state !== 'sick' && rounds >= LOST_ROUNDS && hasLasted(SICK_AFTER)) this.#fallSick()
    } else if (outcome === 'shared') {
      if (state === undefined && rounds >= 2) this.#become('shared')
    } else if (state === 'shared') this.#become(undefined)
    else if (state === 'sick' && hasLasted(RECOVERS_AFTER)) this.#become('recovering')
    else if (state === 'recovering' && hasLasted(this.#probation)) {
      this.#wellSinceTick = this.#ticks
      this.#become(undefined)
    }
  }

  #fallSick(): void {
    const isRelapse =
      this.trouble?.state === 'recovering' ||
      this.#ticks - this.#wellSinceTick < this.#options.pace.ticks(RELAPSE_WITHIN)
    this.#probation = isRelapse ? Math.min(PROBATION_MAX, 2 * this.#probation) : PROBATION
    this.#become('sick')
  }

  #become(state: Trouble['state'] | undefined): void {
    const before = this.trouble
    const { name: part, nodeId } = this.#part
    const symptom = state === 'recovering' && before ? before.symptom : this.#part.symptom()
    this.trouble = state && { part, ...(nodeId !== undefined && { nodeId }), state, symptom }
    this.#options.onChange(this, before)
  }
}
