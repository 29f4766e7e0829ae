/**
 * What a node says about leaders, by leaderOf() and the event 'leader'. After every event of the
 * simulation:
 *
 *  1. The newest event of a shard says what leaderOf() says. So no change is left out.
 *  2. Events tell changes only, and their terms never go back.
 *  3. A node that names itself takes writes, and reads on it see all that was committed before.
 */
import assert from 'node:assert/strict'
import type { LeaderChange } from '../../../src/index.ts'
import type { Engine } from '../../../src/main/node/engine.ts'

/** By shard, then by term: the newest sequence that any node had seen when it knew that term. */
export type SeenInTerms = Map<number, number>[]

export class LeaderWatch {
  readonly #id: number
  readonly #engine: Engine
  readonly #seen: SeenInTerms
  readonly #events: LeaderChange[] = []
  readonly #told: Omit<LeaderChange, 'shard'>[]

  constructor(id: number, engine: Engine, seen: SeenInTerms) {
    this.#id = id
    this.#engine = engine
    this.#seen = seen
    this.#told = engine.shards.map(({ number }) => this.#named(number))
    engine.leaders.listen('on', 'leader', change => this.#events.push(change))
  }

  #named(shard: number, before = 0): Omit<LeaderChange, 'shard'> {
    return this.#engine.leaders.of(shard) ?? { nodeId: undefined, term: before }
  }

  check(): void {
    const events = this.#events.splice(0)
    for (const { shard, nodeId, term } of events) {
      const told = this.#told[shard]
      const is = { nodeId, term }
      const what = `node ${this.#id}, shard ${shard}: ${textOf(told)}, then ${textOf(is)}`
      assert.ok(term >= told.term && (term !== told.term || nodeId !== told.nodeId), what)
      this.#told[shard] = is
    }
    for (const [shard, told] of this.#told.entries()) {
      const named = this.#named(shard, told.term)
      if (named.nodeId !== told.nodeId || named.term !== told.term) {
        const what = `the newest event of shard ${shard} at node ${this.#id}`
        assert.fail(`${what} has ${textOf(told)}, and leaderOf() ${textOf(named)}`)
      }
      const hasChanged = events.some(event => event.shard === shard)
      if (hasChanged && told.nodeId === this.#id) this.#expectReady(shard, told.term)
    }
  }

  #expectReady(shard: number, term: number): void {
    const { tenure, visibleSequence } = this.#engine.shards[shard]
    assert.ok(
      tenure?.takesWrites,
      `node ${this.#id} names itself, and does not lead shard ${shard}`,
    )
    for (const [inTerm, sequence] of this.#seen[shard]) {
      const what = `node ${this.#id} leads shard ${shard} in term ${term} with ${visibleSequence}`
      // Followers may see writes of this term first: the leader's own disk may be the slowest.
      assert.ok(inTerm >= term || visibleSequence >= sequence, `${what}, and ${sequence} was seen`)
    }
  }
}

function textOf({ nodeId, term }: Omit<LeaderChange, 'shard'>): string {
  return `${nodeId} in term ${term}`
}
