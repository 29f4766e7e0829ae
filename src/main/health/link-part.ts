/** The link to one other member, as a part that a checkup examines. */
import { type Pace, type Part, Stall } from './part.ts'

export interface LinkEnds {
  isReachable(member: number): boolean
  /** See Transport.pongsFrom(). */
  pongsFrom(member: number): number
  /** Resolves when the member has answered. */
  ping(member: number): Promise<void>
}

export class LinkPart implements Part {
  readonly name = 'link'
  readonly attempts = 3
  readonly isInOrder = false
  readonly nodeId: number
  readonly #ends: LinkEnds
  readonly #pace: Pace
  readonly #stall: Stall
  #isAwaited = false
  #answers = 0

  constructor(nodeId: number, ends: LinkEnds, pace: Pace) {
    this.nodeId = nodeId
    this.#ends = ends
    this.#pace = pace
    this.#stall = new Stall(pace)
  }

  /** The member should answer something soon. */
  expectAnswer(): void {
    this.#isAwaited = true
  }

  /** The member has answered a message of this node, so both directions work. */
  answered(): void {
    this.#isAwaited = false
    this.#answers++
  }

  look(): boolean {
    const isWaiting = this.#isAwaited || !this.#ends.isReachable(this.nodeId)
    this.#stall.tick(isWaiting, this.#answers + this.#ends.pongsFrom(this.nodeId))
    return this.#stall.isLong
  }

  async attempt(): Promise<void> {
    await this.#ends.ping(this.nodeId)
    this.answered()
  }

  graceMs(): number {
    return this.#pace.unitMs / 2
  }

  symptom(): string {
    return `it cannot reach node ${this.nodeId}`
  }
}
