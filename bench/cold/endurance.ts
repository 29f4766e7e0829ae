/**
 * `npm run dev -- bench:endurance`: three members have one whole shard of a store of a billion
 * extents, under a steady load, and lose their leader twice (docs/run/benchmarks.md).
 *
 * Each second has 20 commits of 50 extents, 20 lookups and 20 calls of retention.
 */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Build } from './build.ts'
import { LargeStore } from './large-store.ts'
import { cachesOf, diskBytes, diskBytesMax, MB, residentBytesMax } from './limits.ts'
import { Members } from './members.ts'
import { COMMON_FLAGS, COMMON_USAGE, inFolder, numberOf, shown } from './program.ts'
import { shapeOf } from './shapes.ts'
import { SteadyLoad } from './steady-load.ts'

const KILLS = 2
const SAMPLE_MS = 1000
const LINE_MS = 60_000

const USAGE = `bench:endurance [options]
  --extents N        default: 125000000
  --partitions N     default: 1250
  --minutes N        default: 20
  --cache-share X    of the default caches; default: 0.125
  --rate N           commits of 50 extents, lookups and calls of retention a second, each; default: 20
  --election-ms N    electionTimeoutMs; default: 1000
  --build PATH       a checkout after \`npm run build\`; default: this one
${COMMON_USAGE}`

/** A figure and the most that it may be. */
export interface Check {
  readonly name: string
  readonly value: number
  readonly limit: number
}

const { values: flags } = parseArgs({
  options: {
    ...COMMON_FLAGS,
    extents: { type: 'string' },
    partitions: { type: 'string' },
    minutes: { type: 'string' },
    'cache-share': { type: 'string' },
    rate: { type: 'string' },
    'election-ms': { type: 'string' },
    build: { type: 'string' },
  },
})
const extents = numberOf('extents', flags.extents, flags.small ? 40_000 : 125_000_000)
const partitions = numberOf('partitions', flags.partitions, flags.small ? 60 : 1250)
const runMs = numberOf('minutes', flags.minutes, flags.small ? 0.04 : 20) * 60_000
const caches = cachesOf(numberOf('cache-share', flags['cache-share'], flags.small ? 0.001 : 1 / 8))
const rate = numberOf('rate', flags.rate, flags.small ? 5 : 20)
const electionMs = numberOf('election-ms', flags['election-ms'], 1000)
/** The greatest of any member so far, in bytes. */
const peaks = { resident: 0, cache: 0, disk: 0 }

if (flags.help) console.log(USAGE)
else await inFolder(flags.stores, endure)

async function endure(folder: string): Promise<void> {
  const build = new Build(flags.build)
  const large = await LargeStore.below(flags.stores, shapeOf(extents, partitions), build)
  if (flags['write-only']) return console.log(large.folder)
  // Collections come four times in a run, and have something to delete.
  const garbage = { garbageIntervalMs: Math.ceil(runMs / 4), garbageDelayMs: Math.ceil(runMs / 8) }
  const options = { ...caches, ...garbage, ...(await build.order()), workers: 1 }
  await using members = await Members.restore(large, folder, build.checkout, options, electionMs)
  const load = new SteadyLoad(members, large)
  const ended = new AbortController()
  const [pauses] = await Promise.all([
    killLeaders(members, load, large).finally(() => {
      load.stop()
      ended.abort()
    }),
    load.run(rate),
    watch(members, load, ended.signal),
  ])
  await load.expectEnds()
  await sample(members)
  const disk = diskBytesMax(caches)
  const checks: Check[] = [
    ...pauses,
    {
      name: 'resident MB',
      value: peaks.resident / MB,
      limit: residentBytesMax(caches, extents) / MB,
    },
    { name: 'MB of the local cache', value: peaks.cache / MB, limit: disk.cache / MB },
    { name: 'MB of dataDir', value: peaks.disk / MB, limit: disk.all / MB },
  ]
  await report(checks, load, members.retries)
}

/** Kills the leader after each third of the time. @returns how long commits have paused */
async function killLeaders(
  members: Members,
  load: SteadyLoad,
  large: LargeStore,
): Promise<Check[]> {
  const pauses: Check[] = []
  const startedAt = performance.now()
  const untilPart = (part: number): Promise<void> =>
    sleep(Math.max(0, startedAt + (part * runMs) / (KILLS + 1) - performance.now()))
  for (let kill = 1; kill <= KILLS; kill++) {
    await untilPart(kill)
    await sample(members)
    const leader = await members.leader()
    const killedAt = performance.now()
    const killed = leader.kill()
    const times = await Promise.all(
      large.formula.groups.map(group =>
        load.nextCommit(group).then(() => performance.now() - killedAt),
      ),
    )
    const limit = 2 * electionMs
    pauses.push(
      { name: `kill ${kill}: ms until a commit`, value: Math.min(...times), limit },
      { name: `kill ${kill}: ms until one of each partition`, value: Math.max(...times), limit },
    )
    console.log(pauses.slice(-2).map(lineOf).join('\n'))
    await killed
    await members.restart(leader)
  }
  await untilPart(KILLS + 1)
  return pauses
}

async function watch(members: Members, load: SteadyLoad, ended: AbortSignal): Promise<void> {
  const startedAt = performance.now()
  for (let lines = 1; !ended.aborted; await sleep(SAMPLE_MS)) {
    await sample(members)
    if (performance.now() - startedAt < lines * LINE_MS) continue
    const calls = Object.entries(load.latencies).map(
      ([kind, all]) => `${kind} ${all.elapsedMs.length}`,
    )
    const sizes = Object.entries(peaks).map(([name, bytes]) => `${name} ${shown(bytes / MB)}`)
    console.log(`minute ${lines++}: ${calls.join(', ')}; peaks in MB: ${sizes.join(', ')}`)
  }
}

async function sample(members: Members): Promise<void> {
  for (const member of members.all.filter(({ isUp }) => isUp)) {
    const { dataDir } = member.settings.options
    peaks.cache = Math.max(peaks.cache, diskBytes(join(dataDir, 'cache')))
    peaks.disk = Math.max(peaks.disk, diskBytes(dataDir))
    // Only a member that is killed meanwhile gives no answer, and it was sampled just before.
    const resident = await member.call('peakResidentBytes').catch(() => 0)
    peaks.resident = Math.max(peaks.resident, resident)
  }
}

async function report(checks: Check[], load: SteadyLoad, retries: number): Promise<void> {
  const calls = Object.entries(load.latencies).map(([kind, latencies]) => {
    const [p50Ms, p99Ms, maxMs] = latencies.percentilesUs([0.5, 0.99, 1]).map(us => us / 1000)
    return { kind, count: latencies.elapsedMs.length, p50Ms, p99Ms, maxMs }
  })
  console.log(`\nAll answers were right. Calls that were made again: ${retries}`)
  for (const { kind, count, p50Ms, p99Ms, maxMs } of calls) {
    console.log(
      `${kind}: ${count}; ms: p50 ${shown(p50Ms)}, p99 ${shown(p99Ms)}, max ${shown(maxMs)}`,
    )
  }
  console.log(checks.map(lineOf).join('\n'))
  if (flags.json !== undefined)
    await writeFile(flags.json, JSON.stringify({ calls, retries, checks }))
}

function lineOf({ name, value, limit }: Check): string {
  return `${name}: ${shown(value)}, ${value <= limit ? 'within' : 'MISSES'} ${shown(limit)}`
}
