/** The soak's overload: a second load with its own consumer runs beside the first, and then ends. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { megabytes } from '../../soak/samples.ts'
import { type Cluster, MEMBERS } from './cluster.ts'
import { Load } from './load.ts'
import { busySeconds } from './monitor.ts'
import { BYTES_A_SECOND, EXTRA_TOPICS, OVERLOAD_STEPS, STEP_MS } from './plan.ts'
import type { Processes } from './processes.ts'

/** A producer that keeps its schedule is behind by its linger, an upload and its last report. */
const SECONDS_BEHIND_MAX = 5

/** Each step must acknowledge half of what the first load alone gets, without an election. */
export async function overload(
  processes: Processes,
  cluster: Cluster,
  load: Load,
  report: (line: string) => void,
): Promise<void> {
  const keepsSchedule = (): boolean => load.secondsBehind <= SECONDS_BEHIND_MAX
  await processes.until('the producers hold their rate', keepsSchedule)
  const terms = await termsOf(cluster)
  const extra = new Load(processes, cluster.servers, EXTRA_TOPICS)
  const follower = extra.start('follow', MEMBERS[2])
  const acknowledgedBytes = (): number => load.acknowledgedBytes + extra.acknowledgedBytes
  for (let step = 1; step <= OVERLOAD_STEPS; step++) {
    const before = { bytes: acknowledgedBytes(), cpuSeconds: busySeconds(), ms: Date.now() }
    await processes.sleep(STEP_MS)
    const seconds = (Date.now() - before.ms) / 1000
    const goodput = (acknowledgedBytes() - before.bytes) / seconds
    const line = [
      `overload, step ${step}: ${megabytes(goodput)}/s of ${megabytes(2 * BYTES_A_SECOND)}/s`,
      `${((busySeconds() - before.cpuSeconds) / seconds).toFixed(2)} busy cores`,
      `producers ${[load, extra].map(one => one.secondsBehind.toFixed()).join(' and ')} s behind`,
    ].join(', ')
    processes.note(line)
    report(line)
    assert.ok(goodput > BYTES_A_SECOND / 2, line)
  }

  extra.producer.stop()
  await processes.until('the second load is acknowledged', () => extra.producer.isDone)
  await processes.until('its follower is at the end', () =>
    isDeepStrictEqual(follower.nextOffsets, extra.producer.nextOffsets),
  )
  follower.stop()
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
