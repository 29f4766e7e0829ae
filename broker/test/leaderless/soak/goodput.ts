/** Measures the bytes a second that the brokers acknowledge, and fits the soak's rate to them. */
import { rm } from 'node:fs/promises'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { megabytes } from '../../soak/samples.ts'
import { openBucket } from './bucket.ts'
import { Cluster, STATELESS } from './cluster.ts'
import { Load } from './load.ts'
import { busySeconds } from './monitor.ts'
import { STEP_MS, topicsAt } from './plan.ts'
import { Processes } from './processes.ts'

/** The trial offers this much, which also limits the soak's rate. */
const TRIAL_BYTES_A_SECOND = 32e6
/** The rest is for maintenance, replays and catching up after a fault, which a trial lacks. */
const SHARE_OF_GOODPUT = 1 / 4

/** Overloads a cluster of its own, and returns a rate that this machine holds through the faults. */
export async function fittingRate(note: (line: string) => void): Promise<number> {
  const directory = await temporaryDirectory()
  try {
    await using bucket = await openBucket()
    await using processes = new Processes(note)
    const topics = topicsAt(TRIAL_BYTES_A_SECOND)
    const cluster = new Cluster(processes, directory, bucket.proxy.endpoint, topics)
    await cluster.open()
    const load = new Load(processes, cluster.servers, topics)
    load.start('follow', STATELESS[0])
    // The clients connect, and V8 compiles the brokers' hot paths.
    await processes.sleep(STEP_MS / 2)
    const { goodput, text } = await measureStep(processes, [load])
    note(`trial: ${text}`)
    return SHARE_OF_GOODPUT * Math.min(goodput, TRIAL_BYTES_A_SECOND)
  } finally {
    await rm(directory, { recursive: true })
  }
}

export async function measureStep(
  processes: Processes,
  loads: readonly Load[],
): Promise<{ goodput: number; text: string }> {
  const total = (field: 'acknowledgedBytes' | 'bytesASecond'): number =>
    loads.reduce((sum, load) => sum + load[field], 0)
  const before = { bytes: total('acknowledgedBytes'), cpuSeconds: busySeconds(), ms: Date.now() }
  await processes.sleep(STEP_MS)
  const seconds = (Date.now() - before.ms) / 1000
  const goodput = (total('acknowledgedBytes') - before.bytes) / seconds
  const text = [
    `${megabytes(goodput)}/s of ${megabytes(total('bytesASecond'))}/s`,
    `${((busySeconds() - before.cpuSeconds) / seconds).toFixed(2)} busy cores`,
    `producers ${loads.map(load => load.secondsBehind.toFixed()).join(', ')} s behind`,
  ].join(', ')
  return { goodput, text }
}
