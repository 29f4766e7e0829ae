/**
 * One soak: a broker lives under a light, steady load, with short periods of upkeep and garbage
 * collection. The verdict waits for conditions and compares the run with itself, so that it holds
 * on a busy machine too.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Dice } from '../../../test/support/dice.ts'
import { Counts } from '../chaos/counts.ts'
import { Journal } from '../chaos/journal.ts'
import { now } from '../history/events.ts'
import { eventually } from '../history/topic-client.ts'
import { megabytes, type Sample, sampleText, trendsOf } from './samples.ts'
import { SoakBroker } from './soak-broker.ts'
import { SoakLoad } from './soak-load.ts'

/** A shorter run has not filled the caches in its first quarter, so its trends prove nothing. */
const TRENDS_FROM_MS = 40 * 60_000
/** Shorter runs get smaller topics and periods, down to SCALE_MIN. */
const FULL_SCALE_MS = 20 * 60_000
const SCALE_MIN = 0.2
/** Not a multiple of a period of the broker, so that samples meet all its phases. */
const SAMPLE_MS = 13_700
const SAMPLES_MIN = 12
const BUCKET_OVER_ALIVE_MAX = 2
const MEASURE_AGAIN_MS = 500

export interface SoakSettings {
  readonly seed: number
  readonly durationMs: number
  /** Gets each sample, as it is taken. */
  readonly say: (line: string) => void
}

export interface SoakResult {
  /** Empty: all was well. */
  readonly problems: readonly string[]
  /** With problems: the folder with the broker's log and data. */
  readonly keptIn: string | undefined
  readonly counts: Counts
  readonly verdict: readonly string[]
}

interface Parts {
  readonly broker: SoakBroker
  readonly load: SoakLoad
  readonly journal: Journal
}

export async function runSoak(settings: SoakSettings): Promise<SoakResult> {
  const { seed, durationMs, say } = settings
  const directory = mkdtempSync(join(tmpdir(), `waymark-broker-soak-${seed}-`))
  const journal = new Journal(say)
  const [counts, verdict] = [new Counts(), [] as string[]]
  const scale = Math.min(1, Math.max(SCALE_MIN, durationMs / FULL_SCALE_MS))
  try {
    say(`seed ${seed}, in ${directory}`)
    await using broker = await SoakBroker.start(directory, scale, journal)
    await using load = new SoakLoad({
      address: broker.address,
      scale,
      journal,
      dice: new Dice(seed),
    })
    try {
      await load.start()
      const samples = await takeSamples({ broker, load, journal }, settings)
      const [trends, isJudged] = [trendsOf(samples), durationMs >= TRENDS_FROM_MS]
      verdict.push(...trends.map(({ text }) => (isJudged ? text : `too short to judge: ${text}`)))
      verdict.push(loadText(samples))
      await load.stop()
      verdict.push(await expectSmallBucket({ broker, load, journal }))
      await load.auditAll()
      journal.signal.throwIfAborted()
      verdict.push('no record was lost, and no deleted key came back')
      for (const { levelsOff, text } of trends) if (isJudged && !levelsOff) journal.problem(text)
    } catch (error) {
      // The problem also ends the calls of the load that are under way.
      if (!journal.signal.aborted) journal.problem(error)
    }
    for (const part of [load.counts, broker.node.jobs.counts]) counts.addAll(part)
  } catch (error) {
    journal.problem(error)
  }
  const { problems } = journal
  if (problems.length === 0) rmSync(directory, { recursive: true })
  return { problems, counts, verdict, keptIn: problems.length === 0 ? undefined : directory }
}

async function takeSamples(
  { broker, load, journal }: Parts,
  { durationMs, say }: SoakSettings,
): Promise<Sample[]> {
  const count = Math.max(SAMPLES_MIN, Math.round(durationMs / SAMPLE_MS))
  const samples: Sample[] = []
  for (const startedAt = now(); samples.length < count; ) {
    const dueAt = startedAt + (durationMs * (samples.length + 1)) / count
    await sleep(Math.max(0, dueAt - now()), undefined, { signal: journal.signal })
    const measured = await broker.measure(load.partitions)
    const sample = { ...measured, seconds: (now() - startedAt) / 1000, batches: load.batches }
    samples.push(sample)
    say(sampleText(sample))
  }
  return samples
}

function loadText(samples: readonly Sample[]): string {
  const [first, last] = [samples[0], samples[samples.length - 1]]
  const cores = (last.cpuSeconds - first.cpuSeconds) / (last.seconds - first.seconds)
  return `broker and clients took ${cores.toFixed(2)} of a core; under load ${bucketText(last)}`
}

function bucketText({
  bucketBytes,
  aliveBytes,
}: Pick<Sample, 'bucketBytes' | 'aliveBytes'>): string {
  const times = (bucketBytes / aliveBytes).toFixed(2)
  return `the bucket has ${megabytes(bucketBytes)}, ${times} times the ${megabytes(aliveBytes)} alive`
}

/** Waits for the broker's own upkeep and collections. @throws Error if the bucket stays large */
async function expectSmallBucket({ broker, load, journal }: Parts): Promise<string> {
  let text = ''
  await eventually(
    () => `a bucket below twice what is alive: ${text}`,
    async () => {
      journal.signal.throwIfAborted()
      const measured = await broker.measure(load.partitions)
      text = bucketText(measured)
      const isSmall = measured.bucketBytes < BUCKET_OVER_ALIVE_MAX * measured.aliveBytes
      if (!isSmall) await sleep(MEASURE_AGAIN_MS)
      return isSmall
    },
  )
  return `in the end ${text}`
}
