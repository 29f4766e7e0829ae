/** The calls of the endurance run: commits, lookups and retention, with every answer checked. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Formula, type Group, OFFSETS, timeOf } from '../cold/formula.ts'
import type { LargeStore } from '../cold/large-store.ts'
import { Random } from '../harness/random.ts'
import type { Members } from './members.ts'

/** Calls of one kind that may be under way, as in the broker's retention. */
const AT_ONCE_MAX = 32
/** Rounds that one call of retention drops. */
const DROPPED_ROUNDS = 10
/** A share of the lookups goes to so many of the newest rounds, as consumers that keep up do. */
const RECENT_ROUNDS = 20
const VALIDATED_EXTENTS = 100

type Kind = 'commits' | 'lookups' | 'retention'

export class SteadyLoad {
  readonly latenciesMs: Record<Kind, number[]> = { commits: [], lookups: [], retention: [] }
  readonly #members: Members
  readonly #formula: Formula
  readonly #writtenRounds: number
  readonly #random = new Random(1)
  /** By group: the objects of its acknowledged commits, and its last commit. */
  readonly #objectIds: string[][]
  readonly #lastCommits: Promise<void>[]
  /** By partition: the first round that no call of retention has dropped, or is dropping. */
  readonly #firstRounds: number[]
  /** See nextCommit(). */
  readonly #waiting = new Map<Group, () => void>()
  #isStopped = false

  constructor(members: Members, { formula, rounds }: LargeStore) {
    this.#members = members
    this.#formula = formula
    this.#writtenRounds = rounds
    this.#objectIds = formula.groups.map(() => [])
    this.#lastCommits = formula.groups.map(() => Promise.resolve())
    this.#firstRounds = new Array(formula.partitions).fill(0)
  }

  /**
   * Resolves after stop(), when all calls have ended.
   * @param rate calls of each kind a second
   * @throws the first wrong answer
   */
  async run(rate: number): Promise<void> {
    const { groups, partitions } = this.#formula
    await Promise.all([
      this.#repeat('commits', rate, i => this.#commit(groups[i % groups.length])),
      this.#repeat('lookups', rate, i => this.#lookUp(i)),
      this.#repeat('retention', rate, i => this.#drop(i % partitions)),
    ])
    await Promise.all(this.#lastCommits)
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Resolves when a commit of the group is acknowledged that was not yet sent at this call. */
  async nextCommit(group: Group): Promise<void> {
    const next = new Promise<void>(resolve => this.#waiting.set(group, resolve))
    await Promise.race([next, this.#commit(group)])
  }

  /** Appends the group's next round, after the commits that it has under way. */
  #commit(group: Group): Promise<void> {
    this.#lastCommits[group.number] = this.#lastCommits[group.number].then(async () => {
      const near = this.#formula.tp(group.partitions[0])
      const [id] = await this.#members.call('preregisterObjects', near, 1)
      // A repeated call has the same object, and so is applied once.
      const request = this.#formula.commit(group.partitions, this.#endOf(group), id)
      const tell = this.#waiting.get(group)
      await this.#members.call('addObjects', request, { onMisaligned: 'reject' })
      this.#objectIds[group.number].push(id)
      tell?.()
    })
    return this.#lastCommits[group.number]
  }

  /** After run(): each partition has exactly what was acknowledged. */
  async expectEnds(): Promise<void> {
    const expectEnd = async (partition: number): Promise<void> => {
      const tp = this.#formula.tp(partition)
      const end = this.#endOf(this.#formula.groupOf(partition))
      const { startOffset, nextOffset } = await this.#members.call('getOffsets', tp)
      assert.deepEqual(
        [startOffset, nextOffset],
        [this.#firstRounds[partition] * OFFSETS, end * OFFSETS],
      )
      this.#expect(await this.#members.call('findByOffset', tp, nextOffset - 1), partition, end - 1)
    }
    for (const { partitions } of this.#formula.groups) {
      await Promise.all(partitions.map(expectEnd))
      const options = { maxExtents: VALIDATED_EXTENTS }
      const report = await this.#members.call('validate', this.#formula.tp(partitions[0]), options)
      assert.deepEqual(report.anomalies, [])
    }
  }

  /** Calls that are late are not made up for: the load stays steady. */
  async #repeat(kind: Kind, rate: number, call: (i: number) => Promise<void>): Promise<void> {
    const underWay = new Set<Promise<void>>()
    const failures: unknown[] = []
    const timed = async (i: number): Promise<void> => {
      const calledAt = performance.now()
      await call(i).catch(error => failures.push(error))
      this.latenciesMs[kind].push(performance.now() - calledAt)
    }
    for (let i = 0; !this.#isStopped && failures.length === 0; await sleep(1000 / rate)) {
      if (underWay.size === AT_ONCE_MAX) continue
      const made = timed(i++).finally(() => underWay.delete(made))
      underWay.add(made)
    }
    await Promise.all(underWay)
    if (failures.length > 0) throw failures[0]
  }

  /** A quarter of the lookups ask for a recent offset, a quarter for a time, half for any offset. */
  async #lookUp(i: number): Promise<void> {
    const partition = this.#random.below(this.#formula.partitions)
    const tp = this.#formula.tp(partition)
    const end = this.#endOf(this.#formula.groupOf(partition))
    const first = i % 4 === 0 ? end - RECENT_ROUNDS : this.#firstRounds[partition]
    const round = first + this.#random.below(end - first)
    const found = await (i % 4 === 1
      ? this.#members.call('findByTimestamp', tp, timeOf(round))
      : this.#members.call('findByOffset', tp, round * OFFSETS + 7))
    // Retention may overtake a lookup, which then finds the first extent that is left.
    const left = Math.min(found.baseOffset / OFFSETS, this.#firstRounds[partition])
    this.#expect(found, partition, Math.max(round, left))
  }

  /** Half of the written rounds always stay. */
  async #drop(partition: number): Promise<void> {
    const half = Math.floor(this.#writtenRounds / 2)
    const first = Math.min(this.#firstRounds[partition] + DROPPED_ROUNDS, half)
    this.#firstRounds[partition] = first
    await this.#members.call('setStartOffset', this.#formula.tp(partition), first * OFFSETS)
  }

  #endOf(group: Group): number {
    return this.#writtenRounds + this.#objectIds[group.number].length
  }

  #expect(found: unknown, partition: number, round: number): void {
    const ids = this.#objectIds[this.#formula.groupOf(partition).number]
    this.#formula.expect(found, partition, round, ids[round - this.#writtenRounds])
  }
}
