/**
 * The suite `leaderless`: the broker of examples/leaderless beside Waymark's own. Each is a process
 * with its store, and gets the same requests over loopback. One round before the others warms up.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Child } from '../../../bench/harness/child.ts'
import { CPU_US } from '../../../bench/harness/counts.ts'
import { amount, list } from '../../../bench/harness/flags.ts'
import type { Case, Round } from '../../../bench/harness/measure.ts'
import { defineSuite, type Run } from '../../../bench/harness/suite.ts'
import { atMost, BASELINE } from '../../../bench/harness/targets.ts'
import { createTopic } from '../../test/support/wire-client.ts'
import { BUCKETS, openPlace, type Place } from '../buckets/places.ts'
import { CODECS, type CodecName, type EventBatch, eventBatches } from '../clients/events.ts'
import { Load, TOPIC } from './load.ts'
import { GETS, LEADERLESS, OWN, PUTS, SHAPES } from './names.ts'
import type { Settings, Spent } from './run-subject.ts'

const MIB = 1024 * 1024
const PROGRAM = new URL('./run-subject.js', import.meta.url)
const CODEC_NAMES = Object.keys(CODECS) as CodecName[]
const STEPS = { produce: 'produce', follow: 'follow', backlog: 'readBacklog' } as const
/** A prime, so that each partition gets batches of all sizes. */
const BATCHES = 13

interface Scene {
  readonly name: string
  readonly place: Place
  readonly batches: EventBatch[]
  readonly partitions: number
  readonly roundBytes: number
  readonly cacheBytes: number
}

interface Subject extends AsyncDisposable {
  readonly child: Child
  readonly load: Load
}

export const suite = defineSuite({
  workloads: {
    produce: 'Produce',
    follow: 'Produce, with a consumer at the end',
    backlog: 'Consume a backlog',
  },
  rounds: 5,
  flags: {
    buckets: list(`of ${BUCKETS.join(', ')}`, ['directory'], BUCKETS),
    codecs: list(`of ${CODEC_NAMES.join(', ')}`, ['none'], CODEC_NAMES),
    mebibytes: amount('of batches in a round', 192, 1),
  },
  notes: `MB are those of the batches, and a call is one MB. The CPU time is that of the broker's process.
PUTs and GETs include those of the store for its own data.`,

  async run(run, { buckets, codecs, mebibytes }) {
    const sizes = { roundBytes: mebibytes * MIB, cacheBytes: run.isSmall ? 0 : 128 * MIB }
    for (const bucket of buckets) {
      await using place = await openPlace(bucket)
      for (const codec of codecs) {
        for (const { partitions, events } of SHAPES) {
          const name = `${bucket}, ${codec}, ${partitions} partitions`
          const batches = eventBatches(codec, BATCHES, events)
          await compare(run, { name, place, batches, partitions, ...sizes })
        }
      }
    }
  },
})

async function compare(run: Run, scene: Scene): Promise<void> {
  const { roundBytes, cacheBytes } = scene
  await using own = await start(run, scene, false)
  await using leaderless = await start(run, scene, true)
  for (const [workload, step] of Object.entries(STEPS).filter(([name]) => run.wants(name))) {
    const caseOf = async (name: string, { child, load }: Subject): Promise<Case> => {
      // A backlog must end before the cached records. Even a cache of size 0 keeps one object.
      const neededBytes = workload === 'backlog' ? 2 * roundBytes + cacheBytes + 16 * MIB : 0
      const prepare = () => load.produce(neededBytes - load.backlogBytes)
      const round = () => measure(child, () => load[step](roundBytes))
      await prepare().then(round)
      return { workload, variant: `${scene.name}, ${name}`, unit: 'MB', prepare, run: round }
    }
    const targets = [{ ...atMost(CPU_US, 1), beside: BASELINE }]
    await run.measure(
      { ...(await caseOf(OWN, own)), isBaseline: true },
      { ...(await caseOf(LEADERLESS, leaderless)), targets },
    )
  }
}

async function start(run: Run, scene: Scene, isLeaderless: boolean): Promise<Subject> {
  const { place, batches, partitions, cacheBytes } = scene
  const directory = await mkdtemp(join(run.directory, 'subject-'))
  const options = { ...place.bucketOf(directory), dataDir: join(directory, 'data'), shards: 1 }
  const settings: Settings = { isLeaderless, options, partitions, cacheBytes }
  const child = new Child(PROGRAM, settings)
  const address = await child.answer<string>()
  if (!isLeaderless) await createTopic(address, TOPIC, partitions)
  const load = await Load.start(address, batches, partitions)
  const close = async (): Promise<void> => {
    load[Symbol.dispose]()
    await child.kill()
    await rm(directory, { recursive: true })
  }
  return { child, load, [Symbol.asyncDispose]: close }
}

/** @param work resolves with its bytes */
async function measure(child: Child, work: () => Promise<number>): Promise<Round> {
  const before = await child.ask<Spent>('spent')
  const startedAt = performance.now()
  const megabytes = (await work()) / 1e6
  const elapsedMs = performance.now() - startedAt
  const after = await child.ask<Spent>('spent')
  const each = (name: keyof Spent): number => (after[name] - before[name]) / megabytes
  const requests = { [PUTS]: 1000 * each('puts'), [GETS]: 1000 * each('gets') }
  return { operations: megabytes, elapsedMs, details: { [CPU_US]: each('cpuUs'), ...requests } }
}
