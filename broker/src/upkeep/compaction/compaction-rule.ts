/** The rule that compacts: finds the partitions that are due, and takes the dirtiest first. */
import { type CompactionInfo, MetastoreError } from 'waymark'
import { clock } from 'waymark/internal'
import { keyOf, type LedPartition, MINUTE_MS, scaled, type UpkeepParts } from '../parts.ts'
import type { Pass } from '../pass.ts'
import type { Rule } from '../rule.ts'
import { Cleaner } from './cleaner.ts'
import { Compaction, type CompactionParts, OvertakenError } from './compaction.ts'
import { mayBeDue, type Policy, planOf, policyOf } from './plan.ts'
import type { Obstacle } from './tasks.ts'

const RIPE_MS_MAX = 60 * MINUTE_MS
/** A partition waits so long after an obstacle, or a failure that would probably come again. */
const PAUSE_MS = 10 * MINUTE_MS
const IDLE_THREAD_MS = 2000
/** One call asks about so many partitions. */
const ASKED_MAX = 256

interface Candidate {
  readonly led: LedPartition
  readonly policy: Policy
  readonly info: CompactionInfo
}

interface Pause {
  /** By the monotonic clock. */
  readonly until: number
  readonly hasObstacle: boolean
}

export class CompactionRule implements Rule {
  readonly name = 'compact'
  readonly periodMs: number
  readonly #broker: UpkeepParts
  readonly #cleaner = new Cleaner(IDLE_THREAD_MS)
  /** By topic id and partition. Each pass keeps only those of partitions that are still due. */
  #pauses = new Map<string, Pause>()

  constructor(broker: UpkeepParts) {
    this.#broker = broker
    this.periodMs = scaled(broker.options, MINUTE_MS)
  }

  async run(pass: Pass): Promise<void> {
    const broker = this.#broker
    const startedAt = clock.monotonicMs()
    const now = (): number => Math.floor(pass.now + clock.monotonicMs() - startedAt)
    const parts = { broker, pass, cleaner: this.#cleaner, now }
    const compacted = [...pass.partitions()].filter(({ configs }) => configs.isCompacted)
    const pauses = new Map<string, Pause>()
    for (const candidate of await this.#candidatesOf(compacted, pass)) {
      const name = keyOf(candidate.led)
      const known = this.#pauses.get(name)
      if (known !== undefined && known.until > startedAt && !pass.isHurried) {
        pauses.set(name, known)
        continue
      }
      const pause = (hasObstacle: boolean): void => {
        const until = clock.monotonicMs() + scaled(broker.options, PAUSE_MS)
        pauses.set(name, { until, hasObstacle })
      }
      await pass.attempt(async () => {
        try {
          const obstacle = await this.#compact(parts, candidate)
          if (obstacle === undefined) return
          pause(true)
          this.#logObstacle(candidate.led, obstacle)
        } catch (error) {
          const code = error instanceof MetastoreError ? error.code : undefined
          // Retention, a deletion or a change of configs came first: the next look decides again.
          if (error instanceof OvertakenError || code === 'MISSING_PARTITION') return
          if (code === undefined) pause(false)
          throw error
        }
      })
    }
    // The last step may have started the thread after close().
    if (pass.isOver) await this.close()
    this.#pauses = pauses
    broker.counts.uncompactablePartitions = [...pauses.values()].filter(
      ({ hasObstacle }) => hasObstacle,
    ).length
  }

  /** The partitions that may be due, the dirtiest first. */
  async #candidatesOf(partitions: readonly LedPartition[], pass: Pass): Promise<Candidate[]> {
    const { store, options } = this.#broker
    const candidates: Candidate[] = []
    for (let at = 0; at < partitions.length; at += ASKED_MAX) {
      const asked = partitions.slice(at, at + ASKED_MAX).map(led => {
        return { led, policy: policyOf(led.configs, pass, scaled(options, RIPE_MS_MAX)) }
      })
      const infos = await store.getCompactionInfo(
        asked.map(({ led, policy }) => ({
          topicPartition: led,
          tombstoneRemovalBound: Math.max(0, Math.floor(pass.now - policy.tombstoneMs)),
        })),
      )
      for (const [i, info] of infos.entries()) {
        // The one error of an item is MISSING_PARTITION: nothing was written to it.
        if (info instanceof MetastoreError || !mayBeDue(info, asked[i].policy)) continue
        candidates.push({ ...asked[i], info })
      }
    }
    return candidates.sort((a, b) => b.info.dirtyRatio - a.info.dirtyRatio)
  }

  async #compact(
    parts: CompactionParts,
    { led, policy, info }: Candidate,
  ): Promise<Obstacle | undefined> {
    const { store, topics } = this.#broker
    const plan = await planOf(store.partition(led.topicId, led.partition), info, policy)
    // Brokers of the level below take holes for damage.
    if (plan === undefined || !(await topics.level.raise())) return undefined
    const { isMapFull, obstacle } = await new Compaction(parts, led, plan).run()
    if (!isMapFull || obstacle !== undefined || !policy.isHurried) return obstacle
    const [rest] = await this.#candidatesOf([led], parts.pass)
    return rest && (await this.#compact(parts, rest))
  }

  #logObstacle({ topicId, partition }: LedPartition, { offset, reason }: Obstacle): void {
    const topic = this.#broker.topics.byId(topicId)?.name
    const message = `compaction stops before a batch: ${reason}`
    this.#broker.logger.error({ topic, partition, offset }, message)
  }

  close(): Promise<void> {
    return this.#cleaner.close()
  }
}
