/**
 * Plays a case. Each producer has a turn every few seconds, in which it sends as much as its window
 * of unacknowledged bytes allows. So the load is bounded, as that of a program that awaits its sends.
 */
import { clock, sleep } from '../../../src/shared/clock.ts'
import { Ends } from '../../src/base/ending.ts'
import type { BrokerKind } from './brokers.ts'
import type { Client, ProducerSettings, Session } from './client.ts'
import { produceBytes, readLabels, refusedBatches, startCluster } from './cluster.ts'
import { LINKS, THIN_MBS } from './links.ts'
import type { World } from './worlds.ts'

/** The producers offer so many times the thin link's rate. */
const OFFER = 3
/** The producers begin one after the other during this time. */
const RAMP_MS = 16_000

/** Producers that are alike. */
export interface Group extends Omit<ProducerSettings, 'clientId'> {
  readonly client: Client
  readonly producers: number
  readonly hasKeys: boolean
}

export interface Case {
  readonly broker: BrokerKind
  /** Of three nodes, only the last has the bad link. */
  readonly nodes: number
  readonly link: keyof typeof LINKS
  readonly groups: readonly Group[]
  /** The link is healthy until all producers have begun. */
  readonly isSudden?: boolean
  /** The records in a producer's window. */
  readonly records: number
  /** The thin link needs so long for the windows of all producers. */
  readonly depthS: number
  /** The load lasts so long after the last producer has begun. */
  readonly loadS: number
  /** The broker's `pendingBytesMax`, if the load is meant to fill it. */
  readonly budgetBytes?: number
}

export interface Sent {
  readonly labels: readonly string[]
  readonly tookMs: number
  /** It has ended after the ramp, while the link was still bad. */
  readonly isUnderLoad: boolean
  readonly error: string | undefined
}

export interface Story {
  readonly group: Group
  readonly clientId: string
  readonly topic: string
  readonly sends: Sent[]
}

/** The time after the ramp, while the link was bad. */
export interface Load {
  readonly stories: readonly Story[]
  readonly seconds: number
  readonly ackedMB: number
  /** What the producers would have sent to a broker that answers at once. */
  readonly offeredMB: number
  /** What has gone over the bad link. */
  readonly uploadedMB: number
  readonly slowDowns: number
  readonly refusedBatches: number
  /** The most that a broker has held for Produce requests, if the case has a `budgetBytes`. */
  readonly produceBytesMax: number
}

export interface Outcome extends Load {
  /** The labels in each partition. A label is a client id, a colon and the record's number. */
  readonly logs: readonly string[][]
  readonly moves: number
}

type IsEnough = (load: Load) => boolean

/** @param isEnough while it is false, the load goes on for as long as the world's patience */
export async function play(world: World, given: Case, isEnough: IsEnough): Promise<Outcome> {
  const ends = new Ends()
  return await playUntilRead(world, given, isEnough, ends).finally(() => ends.run())
}

async function playUntilRead(
  world: World,
  given: Case,
  isEnough: IsEnough,
  ends: Ends,
): Promise<Outcome> {
  const { broker, nodes, link, groups, records, depthS, loadS } = given
  const cluster = await startCluster(world, broker, nodes, ends)
  const sessions = new Map<string, Session>()
  for (const client of new Set(groups.map(group => group.client))) {
    for (const topic of broker.topics) {
      const session = client.start(cluster.servers, topic)
      sessions.set(`${client.name} ${topic}`, session)
      ends.add(() => session.close())
    }
  }
  const stories = storiesOf(groups, broker.topics)
  const recordBytes = Math.round((depthS * THIN_MBS * 1e6) / stories.length / records)
  const turnMs = (1000 * depthS) / OFFER
  let phase: 'ramp' | 'load' | 'over' = 'ramp'

  const produce = async (
    { group, clientId, topic, sends }: Story,
    index: number,
  ): Promise<void> => {
    const { client, hasKeys } = group
    const session = sessions.get(`${client.name} ${topic}`) as Session
    // Without a zone, a hash would give the bad link far more or less than its share.
    const zone = topic === 'leaderless' && nodes > 1 ? `,zone=zone-${index % nodes}` : ''
    const send = await session.producer({ ...group, clientId: clientId + zone })
    await sleep((index * RAMP_MS) / stories.length)
    const [calls, length] = client.batchesItself ? [records, 1] : [1, records]
    let made = 0
    const sendInTurns = async (): Promise<void> => {
      while (phase !== 'over') {
        const labels = Array.from({ length }, () => `${clientId}:${made++}`)
        const begunAt = clock.monotonicMs()
        const error = await send(
          labels.map(label => ({
            label,
            key: hasKeys ? label : undefined,
            sizeBytes: recordBytes,
          })),
        ).then(() => undefined, causeOf)
        const tookMs = clock.monotonicMs() - begunAt
        sends.push({ labels, tookMs, isUnderLoad: phase === 'load', error })
        await sleep(Math.max(0, turnMs - tookMs))
      }
    }
    await Promise.all(Array.from({ length: calls }, sendInTurns))
  }

  const bad = cluster.buckets[nodes - 1]
  if (!given.isSudden) bad.setLink(LINKS[link](1 / nodes))
  const producing = Promise.all(stories.map(produce))
  await Promise.race([sleep(RAMP_MS), producing])
  if (given.isSudden) bad.setLink(LINKS[link](1 / nodes))
  phase = 'load'
  const [begunAt, uploadedBefore] = [clock.monotonicMs(), bad.inner.counts.upMB]
  let produceBytesMax = 0
  const measure = async (): Promise<Load> => {
    const seconds = (clock.monotonicMs() - begunAt) / 1000
    const acked = stories.flatMap(({ sends }) =>
      sends.filter(isProgress).flatMap(one => one.labels),
    )
    return {
      ...{ stories, seconds, slowDowns: bad.slowDowns },
      ackedMB: (acked.length * recordBytes) / 1e6,
      offeredMB: OFFER * THIN_MBS * seconds,
      uploadedMB: bad.inner.counts.upMB - uploadedBefore,
      refusedBatches: await refusedBatches(cluster),
      produceBytesMax,
    }
  }
  for (let second = 0; second < loadS; second++) {
    await sleep(1000)
    if (given.budgetBytes === undefined) continue
    produceBytesMax = Math.max(produceBytesMax, await produceBytes(cluster))
  }
  let load = await measure()
  while (load.seconds + 1 < world.patience * loadS && !isEnough(load)) {
    await sleep(turnMs)
    load = await measure()
  }
  phase = 'over'
  bad.setLink({})
  await producing
  const logs = await Promise.all(broker.topics.map(topic => readLabels(cluster, topic)))
  return { ...load, logs: logs.flat(), moves: cluster.moves() }
}

export function isProgress({ error, isUnderLoad }: Sent): boolean {
  return error === undefined && isUnderLoad
}

export function nameOf({ client, isIdempotent, hasKeys }: Group): string {
  return `${client.name}-${isIdempotent ? 'idempotent' : 'plain'}-${hasKeys ? 'keys' : 'keyless'}`
}

/** The groups take turns, so that none begins last. */
function storiesOf(groups: readonly Group[], topics: readonly string[]): Story[] {
  const most = Math.max(...groups.map(({ producers }) => producers))
  return Array.from({ length: most }, (_, i) =>
    groups
      .filter(({ producers }) => i < producers)
      .map((group, at) => {
        const topic = topics[(i + at) % topics.length]
        return { group, clientId: `${nameOf(group)}-${i}`, topic, sends: [] }
      }),
  ).flat()
}

/** Clients wrap the broker's error. */
function causeOf(error: Error & { errors?: Error[] }): string {
  const inner = error.errors?.at(-1) ?? error.cause
  return inner instanceof Error ? causeOf(inner) : error.message
}
