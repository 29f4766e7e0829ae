/** The soak's overload: further loads, each with its own consumer, run beside the first and end. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { BROKERS, type Cluster, MEMBERS } from './cluster.ts'
import { measureStep } from './goodput.ts'
import { type Client, Load } from './load.ts'
import { OVERLOAD_STEPS, type Topics } from './plan.ts'
import type { Processes } from './processes.ts'

/** A producer that keeps its schedule is behind by its linger, two uploads and its last report. */
const SECONDS_BEHIND_MAX = 5
/** The goodput has stopped rising when twice the rate brings less than this factor. */
const RISE_MIN = 1.1

/**
 * Doubles the rate in each step until the goodput stops rising, and then holds it. Each step must
 * acknowledge half of what the first load alone gets, without an election.
 */
export async function overload(
  processes: Processes,
  cluster: Cluster,
  load: Load,
  extraTopics: readonly Topics[],
  report: (line: string) => void,
): Promise<void> {
  const keepsSchedule = (): boolean => load.secondsBehind <= SECONDS_BEHIND_MAX
  await processes.until('the producers hold their rate', keepsSchedule)
  const terms = await termsOf(cluster)
  const extras: { load: Load; follower: Client }[] = []
  const step = async (): Promise<number> => {
    const loads = [load, ...extras.map(extra => extra.load)]
    const { goodput, text } = await measureStep(processes, loads)
    const line = `overload: ${text}`
    processes.note(line)
    report(line)
    assert.ok(goodput > load.bytesASecond / 2, line)
    return goodput
  }

  for (let [before, goodput] = [0, load.bytesASecond]; goodput >= RISE_MIN * before; ) {
    assert.ok(extras.length < extraTopics.length, 'the highest rate is no overload')
    const extra = new Load(processes, cluster.servers, extraTopics[extras.length])
    extras.push({
      load: extra,
      follower: extra.start('follow', BROKERS[extras.length % BROKERS.length]),
    })
    before = goodput
    goodput = await step()
  }
  for (let held = 1; held < OVERLOAD_STEPS; held++) await step()

  for (const { load } of extras) load.producer.stop()
  for (const { load, follower } of extras) {
    await processes.until('a further load is acknowledged', () => load.producer.isDone)
    await processes.until('its follower is at the end', () =>
      isDeepStrictEqual(follower.nextOffsets, load.producer.nextOffsets),
    )
    follower.stop()
  }
  await processes.until('the producers have caught up', keepsSchedule)
  assert.deepEqual(await termsOf(cluster), terms, 'the overload has caused an election')
}

/** The terms of each member's shards. */
async function termsOf(cluster: Cluster): Promise<number[][]> {
  const states = await Promise.all(MEMBERS.map(id => cluster.stateOf(id)))
  return states.map(state => {
    const terms = state?.metrics.series.filter(({ name }) => name === 'waymark_shard_term') ?? []
    assert.equal(terms.length, MEMBERS.length)
    return terms.map(({ value }) => value)
  })
}
