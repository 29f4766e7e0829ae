/**
 * One chaos run: a cluster lives through several legs. A leg has a topic and a history of its own,
 * which is checked at its end, so a defect shows within minutes. The seed decides which faults are
 * tried, not what comes of them.
 */
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freshLocation, makeBucket } from '../../../test/s3/s3-server.ts'
import { Dice } from '../../../test/support/dice.ts'
import { Checker } from '../history/checker.ts'
import type { OnEvent } from '../history/events.ts'
import { eventually, TopicClient } from '../history/topic-client.ts'
import { readLogs } from '../history/wire-clients.ts'
import { DirectoryBucket, S3Bucket } from './buckets.ts'
import { ChaosCluster } from './cluster.ts'
import { Counts } from './counts.ts'
import { Journal } from './journal.ts'
import { Nemesis } from './nemesis.ts'
import type { Program } from './programs.ts'
import { expectNoGarbage, validate } from './storage-checks.ts'
import { PARTITIONS, Workload } from './workload.ts'

export type BucketKind = 'directory' | 's3'

export interface ChaosSettings {
  readonly seed: number
  readonly bucket: BucketKind
  /** The time under faults. A leg goes on until it has had every kind of fault. */
  readonly durationMs: number
  readonly legMsMax: number
  readonly programs: readonly Program[]
  /** Gets what happens, as it happens. */
  readonly say: (line: string) => void
}

export interface ChaosResult {
  /** Empty: all was well. */
  readonly problems: readonly string[]
  /** With problems: the folder with the journal, the histories, the logs and the data. */
  readonly keptIn: string | undefined
  /** The run's counts of records and faults, one on each line. */
  readonly summary: readonly string[]
}

export async function runChaos(settings: ChaosSettings): Promise<ChaosResult> {
  const { seed, durationMs, legMsMax, say } = settings
  const directory = mkdtempSync(join(tmpdir(), `waymark-broker-chaos-${seed}-`))
  const journal = new Journal(line => {
    appendFileSync(join(directory, 'journal.txt'), `${line}\n`)
    say(line)
  })
  const counts = new Counts()
  try {
    journal.note(`${new Date().toISOString()}: seed ${seed}, ${settings.bucket}, in ${directory}`)
    await using bucket = await openBucket(settings.bucket, directory)
    await using cluster = await ChaosCluster.start({ directory, bucket, journal })
    const run = new Run({ cluster, journal, directory, counts }, settings)
    const legs = Math.ceil(durationMs / legMsMax)
    for (let leg = 1; leg <= legs; leg++) await run.leg(`leg-${leg}`, durationMs / legs)
    const objects = await expectNoGarbage(cluster, bucket.store, run.topicIds)
    counts.add('objects in the collected bucket', objects)
    counts.add('calls of the bucket that were spoiled', bucket.spoiledCalls)
  } catch (error) {
    if (!journal.signal.aborted) journal.problem(error)
  }
  const { problems } = journal
  if (problems.length === 0) rmSync(directory, { recursive: true })
  const summary = [...counts].map(([name, count]) => `${name}: ${count}`).sort()
  return { problems, keptIn: problems.length === 0 ? undefined : directory, summary }
}

async function openBucket(
  kind: BucketKind,
  directory: string,
): Promise<DirectoryBucket | S3Bucket> {
  if (kind === 'directory') return new DirectoryBucket(directory)
  await makeBucket()
  return await S3Bucket.open(freshLocation())
}

interface RunParts {
  readonly cluster: ChaosCluster
  readonly journal: Journal
  readonly directory: string
  readonly counts: Counts
}

class Run {
  readonly #parts: RunParts
  readonly #programs: readonly Program[]
  readonly #dice: Dice
  /** The ids of the topics that exist, by their names; the oldest first. */
  readonly #topics = new Map<string, string>()

  constructor(parts: RunParts, { programs, seed }: ChaosSettings) {
    this.#parts = parts
    this.#programs = programs
    this.#dice = new Dice(seed)
  }

  get topicIds(): string[] {
    return [...this.#topics.values()]
  }

  /** @throws after a problem */
  async leg(topic: string, durationMs: number): Promise<void> {
    const { cluster, journal, directory, counts } = this.#parts
    const { addresses } = cluster
    const checker = new Checker()
    const onEvent: OnEvent = event => {
      appendFileSync(join(directory, `${topic}.jsonl`), `${JSON.stringify(event)}\n`)
      checker.add(event)
    }
    await using workload = await Workload.start({
      ...{ addresses, topic, directory, journal, onEvent },
      ...{ programs: this.#programs, dice: this.#dice.fork() },
    })
    await workload.drain()
    journal.note(`${topic}: all clients work`)
    await this.#makeFaults(durationMs)
    await cluster.heal()
    journal.note(`${topic}: the cluster is healthy`)
    await workload.drain()
    await workload.stop()
    counts.addAll(workload.counts)
    journal.note(`${topic}: all clients have caught up and ended`)
    using reader = new TopicClient(addresses, topic, PARTITIONS)
    for (const log of await readLogs(reader)) onEvent(log)
    for (const { kind, message } of checker.finish())
      journal.problem(`${topic}: ${kind}: ${message}`)
    this.#topics.set(topic, workload.topicId)
    counts.add('extents validated', await validate(cluster, this.topicIds))
    journal.signal.throwIfAborted()
    journal.note(`${topic}: no finding`)
  }

  async #makeFaults(durationMs: number): Promise<void> {
    const { cluster, journal, counts } = this.#parts
    const { signal } = journal
    const nemesis = new Nemesis(cluster, this.#dice.fork(), journal)
    try {
      await Promise.all([
        sleep(durationMs, undefined, { signal }),
        this.#removeOldTopic(durationMs),
      ])
      await eventually('a fault of every kind', () => signal.aborted || nemesis.hasMadeAllFaults)
    } finally {
      await nemesis.stop()
      for (const [name, count] of nemesis.counts) counts.add(`faults, ${name}`, count)
    }
    signal.throwIfAborted()
  }

  /** A topic lives through the faults of the next leg, and is deleted among those of the third. */
  async #removeOldTopic(withinMs: number): Promise<void> {
    const { cluster, journal, counts } = this.#parts
    if (this.#topics.size < 2) return
    const [topic] = this.#topics.keys()
    await sleep(this.#dice.between(0, withinMs / 2), undefined, { signal: journal.signal })
    using client = new TopicClient(cluster.addresses, topic, PARTITIONS)
    await client.remove()
    this.#topics.delete(topic)
    journal.note(`${topic} is deleted`)
    counts.add('topics deleted')
  }
}
