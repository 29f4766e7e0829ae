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
import { Nemesis } from '../chaos/nemesis.ts'
import type { Program } from '../chaos/programs.ts'
import { PARTITIONS, Workload } from '../chaos/workload.ts'
import { type HistoryEvent, now } from '../history/events.ts'
import { eventually } from '../history/topic-client.ts'
import { chooseMoments } from './moments.ts'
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

export interface RestoresSettings {
  readonly seed: number
  /** Of the faults. They go on until a partition has had a new leader. */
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
    const { past, since } = await run.liveThroughChaos()
    await run.restoreMoments(past, since)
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

  /** @returns also the time at which the faults began */
  async liveThroughChaos(): Promise<{ past: Past; since: number }> {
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
    const events: HistoryEvent[] = []
    await using workload = await Workload.start({
      ...{ addresses: cluster.addresses, topic: 'steady', directory, journal },
      ...{ programs: this.#settings.programs, dice: this.#dice.fork() },
      onEvent: event => events.push(event),
    })
    await workload.drain()
    const since = now()
    await this.#makeFaults(cluster, workload)
    await workload.stop()
    const shape = { partitions: PARTITIONS, configs: {} }
    const created = { shape, start: 0, end: 0, isAcknowledged: true }
    const steady: TopicHistory = { name: 'steady', changes: [created], events, sent: [] }
    const lives = this.#lives.map(({ name, changes, events, sent }) => ({
      name,
      changes,
      events,
      sent,
    }))
    this.counts.add('changes of the bucket', changes.length)
    this.counts.add('changes of topics', lives.flatMap(life => life.changes).length)
    return { past: { clusterId: CLUSTER_ID, changes, topics: [steady, ...lives] }, since }
  }

  async #makeFaults(cluster: ChaosCluster, workload: Workload): Promise<void> {
    const { journal } = this
    const { signal } = journal
    const nemesis = new Nemesis(cluster, this.#dice.fork(), journal)
    const lanes = Array.from({ length: LANES }, () =>
      this.#changeTopics(cluster.addresses).catch(error => journal.problem(error)),
    )
    const leaderChanges = (): number => workload.counts.get("changes of partitions' leaders") ?? 0
    try {
      await sleep(this.#settings.durationMs, undefined, { signal })
      await eventually('a new leader', () => signal.aborted || leaderChanges() > 0)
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
      using life = new TopicLife(addresses, `topic-${number}`, number)
      this.#lives.push(life)
      await life.live(number % ONE_OF !== 0)
    }
  }

  async restoreMoments(past: Past, since: number): Promise<void> {
    const moments = chooseMoments(past, since, this.#settings.moments, this.#dice)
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
    const { breaches, adopted, recognised, past: restored } = await checkRestore(past, time)
    this.journal.note(`${name}: ${adopted} records adopted`)
    if (breaches.length > 0) this.journal.problem([name, ...breaches].join('\n  '))
    this.counts.add(time === undefined ? 'records adopted again' : 'records adopted', adopted)
    this.counts.add('batches recognised', recognised)
    return restored
  }
}
