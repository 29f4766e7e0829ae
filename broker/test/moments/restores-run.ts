/** A chaos run whose bucket notes its changes, and then restores from moments of that run. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { serialize } from 'node:v8'
import { Dice } from '../../../test/support/dice.ts'
import { S3Bucket } from '../chaos/buckets.ts'
import { ChaosCluster, CLUSTER_ID } from '../chaos/cluster.ts'
import { Counts } from '../chaos/counts.ts'
import { Journal } from '../chaos/journal.ts'
import { KILL_WITHIN_A_JOB, Nemesis } from '../chaos/nemesis.ts'
import type { Program } from '../chaos/programs.ts'
import { expectUpkeep } from '../chaos/storage-checks.ts'
import { isCompacted, PARTITIONS } from '../chaos/workload.ts'
import { Workloads } from '../chaos/workloads.ts'
import { type HistoryEvent, now } from '../history/events.ts'
import { eventually } from '../history/topic-client.ts'
import { chooseMoments, type Lived } from './moments.ts'
import { type Change, notedS3 } from './noted-bucket.ts'
import { checkRestore, type Past } from './restore-check.ts'
import { type TopicHistory, TopicLife } from './topic-life.ts'

/** So that a short run has tables, and deletes tail objects. */
const METASTORE = { flushIntervalMs: 4_000, garbageIntervalMs: 2_000, garbageDelayMs: 10_000 }
/** Topics that change at the same time. */
const LANES = 4
const BETWEEN_LIVES_MS = 500
/** One topic of so many stays, and one restored cluster of so many is restored again. */
const ONE_OF = 5
/** One changing topic of so many is log-acknowledged. */
const LOG_ONE_OF = 3

export interface RestoresSettings {
  readonly seed: number
  /** Faults go on so long, and until a leader has changed and a broker was killed in a job. */
  readonly durationMs: number
  readonly moments: number
  readonly programs: readonly Program[]
  readonly say: (line: string) => void
}

export interface RestoresResult {
  /** Empty: all was well. */
  readonly problems: readonly string[]
  /** With problems: the folder with the brokers' logs, and the Past as v8.serialize() writes it. */
  readonly keptIn: string | undefined
  readonly counts: Counts
}

export async function runRestores(settings: RestoresSettings): Promise<RestoresResult> {
  const run = new RestoresRun(settings)
  const { directory, journal, counts } = run
  try {
    const lived = await run.liveThroughChaos()
    const { past } = lived
    await run.restoreMoments(lived)
    if (journal.problems.length > 0) writeFileSync(join(directory, 'past.v8'), serialize(past))
  } catch (error) {
    journal.problem(error)
  }
  const { problems } = journal
  if (problems.length === 0) rmSync(directory, { recursive: true })
  return { problems, counts, keptIn: problems.length === 0 ? undefined : directory }
}

class RestoresRun {
  readonly directory = mkdtempSync(join(tmpdir(), 'waymark-broker-restores-'))
  readonly counts = new Counts()
  readonly journal: Journal
  readonly #settings: RestoresSettings
  readonly #dice: Dice
  readonly #lives: TopicLife[] = []
  #isCalm = false

  constructor(settings: RestoresSettings) {
    this.#settings = settings
    this.#dice = new Dice(settings.seed)
    this.journal = new Journal(settings.say)
  }

  async liveThroughChaos(): Promise<Lived> {
    const { directory, journal } = this
    const changes: Change[] = []
    const s3 = await notedS3(changes)
    await using _ = { [Symbol.asyncDispose]: () => s3.close() }
    await using bucket = await S3Bucket.open(s3.location)
    await using cluster = await ChaosCluster.start({
      directory,
      bucket,
      journal,
      metastore: METASTORE,
    })
    const steady: TopicHistory[] = []
    await using workloads = await Workloads.start({
      ...{ addresses: cluster.addresses, prefix: 'steady', directory, journal },
      ...{ programs: { bucket: this.#settings.programs }, dice: this.#dice.fork() },
      groupProtocol: this.#settings.seed % 2 === 1 ? 'consumer' : 'classic',
      listenerOf(name, plan) {
        const events: HistoryEvent[] = []
        const shape = { partitions: PARTITIONS, configs: plan.configs }
        const created = { shape, start: 0, end: 0, isAcknowledged: true }
        const rules = { isCompacted: isCompacted(plan), mayHaveGaps: plan.acknowledge !== 'bucket' }
        steady.push({ name, changes: [created], events, sent: [], ...rules })
        return event => events.push(event)
      },
    })
    const since = now()
    await this.#makeFaults(cluster, workloads)
    await workloads.finish(expectUpkeep(cluster))
    const lives = this.#lives.map(({ name, mayHaveGaps, changes, events, sent }) => {
      return { name, mayHaveGaps, changes, events, sent }
    })
    this.counts.addAll(cluster.jobCounts)
    const { history: transactions, counts } = workloads.transactions
    this.counts.addAll(counts)
    this.counts.add('changes of the bucket', changes.length)
    this.counts.add('changes of topics', lives.flatMap(life => life.changes).length)
    const past = { clusterId: CLUSTER_ID, changes, topics: [...steady, ...lives], transactions }
    return { past, since, jobEnds: cluster.nodes.flatMap(({ jobs }) => jobs.ends) }
  }

  async #makeFaults(cluster: ChaosCluster, workloads: Workloads): Promise<void> {
    const { journal } = this
    const { signal } = journal
    await using _ = workloads.transactions.disturb()
    const nemesis = new Nemesis(cluster, this.#dice.fork(), journal)
    const lanes = Array.from({ length: LANES }, () =>
      this.#changeTopics(cluster.addresses).catch(error => journal.problem(error)),
    )
    const leaderChanges = (): number => workloads.counts.get("changes of partitions' leaders") ?? 0
    try {
      await sleep(this.#settings.durationMs, undefined, { signal })
      await eventually('a new leader', () => signal.aborted || leaderChanges() > 0)
      const kills = (): number => nemesis.counts.get(KILL_WITHIN_A_JOB) ?? 0
      await eventually('a kill within a job', () => signal.aborted || kills() > 0)
      this.#isCalm = true
      await nemesis.stop()
      signal.throwIfAborted()
      await cluster.heal()
      await Promise.all(lanes)
    } finally {
      this.#isCalm = true
      await nemesis.stop()
      for (const life of this.#lives) life[Symbol.dispose]()
    }
    for (const [name, count] of nemesis.counts) this.counts.add(`faults, ${name}`, count)
  }

  async #changeTopics(addresses: readonly string[]): Promise<void> {
    for (; !this.#isCalm; await sleep(BETWEEN_LIVES_MS)) {
      const number = this.#lives.length
      using life = new TopicLife(addresses, `topic-${number}`, number, number % LOG_ONE_OF === 1)
      this.#lives.push(life)
      await life.live(number % ONE_OF !== 0)
    }
  }

  async restoreMoments(lived: Lived): Promise<void> {
    const { past } = lived
    const moments = chooseMoments(lived, this.#settings.moments, this.#dice)
    for (const [i, { changes, kind }] of moments.entries()) {
      const name = `moment ${changes} of ${past.changes.length} (${kind})`
      // The bucket was like this until its next change, and all that was told by then counts.
      const time = past.changes.at(changes)?.time ?? now()
      const restored = await this.#restore(name, past, time)
      this.counts.add('moments')
      this.counts.add(`moments, ${kind}`)
      if (i % ONE_OF !== 0) continue
      await this.#restore(`${name}, restored again`, restored)
      this.counts.add('restores of restored clusters')
    }
  }

  async #restore(name: string, past: Past, time?: number): Promise<Past> {
    const verdict = await checkRestore(past, time)
    const { breaches, adopted, recognised, risked, inDoubt } = verdict
    this.journal.note(`${name}: ${adopted} records adopted`)
    if (breaches.length > 0) this.journal.problem([name, ...breaches].join('\n  '))
    this.counts.add(time === undefined ? 'records adopted again' : 'records adopted', adopted)
    this.counts.add('batches recognised', recognised)
    this.counts.add('records kept before gaps', risked.kept)
    this.counts.add('records lost in gaps', risked.lost)
    this.counts.add('commits in doubt, whole', inDoubt.whole)
    this.counts.add('commits in doubt, absent', inDoubt.absent)
    return verdict.past
  }
}
