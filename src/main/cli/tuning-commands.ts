/** `waymark bench` and `waymark tune`. Both use temporary stores, never the config's own data. */
import { accessSync, constants, writeFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { dirname } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { CLUSTER_SHARDS_MAX } from '../../codec/bucket/cluster-file.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { bytesText, countText, durationText, plural, timeText } from '../base/units.ts'
import { allSettings } from '../config/settings.ts'
import { readBytes, textOf } from '../config/text-files.ts'
import {
  type ConfigFlags,
  command,
  listOf,
  parseDuration,
  parseMemory,
  wholeNumber,
} from './arguments.ts'
import { openConfig } from './config.ts'
import { interruption } from './failures.ts'
import { print, properties, table, withProgress } from './output.ts'
import { type CheckAdvice, checkAdviceOf, checkAdviceText } from './tuning/check-threads.ts'
import { type Sweep, sweep, TUNED, trialCount } from './tuning/sweep.ts'
import * as report from './tuning/sweep-report.ts'
import {
  canLimitCores,
  machineText,
  runTrial,
  type Trial,
  type TrialResult,
} from './tuning/trial.ts'
import { CALL_KINDS, type Mix, mixOfMetrics, mixText } from './tuning/workload.ts'
import { VERSION } from './version.ts'

const DEFAULT_MIX: Mix = { commit: 1, lookup: 20, put: 1, get: 1 }
const METRICS_BYTES_MAX = 64 * 1024 * 1024
const THREADS_MAX = 64
const KINDS = Object.keys(CALL_KINDS)
const SWEEPS: readonly string[] = [...TUNED, 'cores']

interface TrialFlags extends ConfigFlags {
  mix: Mix
  mixFrom?: string
  partitions: number
  extents: number
  callers: number
  time: number
  dir: string
  threads?: number[]
  workers?: number[]
  shards?: number[]
}

interface TuneFlags extends TrialFlags {
  only?: string[]
  rounds: number
  /** In bytes. */
  memory?: number
  html: string
}

/** The trial with the config's settings, the number of its nodes, and what --mix-from advises. */
type Base = Trial & { nodes: number; checks: CheckAdvice | undefined }

export function addTuningCommands(program: Command): void {
  const benchCommand = command(program, 'bench', 'measure a mix of calls', [
    'waymark bench',
    'waymark bench --threads 0,2,4 --workers 1,2 --shards 8',
    'waymark bench --mix commit=1 --callers 1024 -c node-1.yaml --dir /mnt/nvme',
  ])
  withTrialOptions(benchCommand, '10s').action(bench)
  const tuneCommand = command(program, 'tune', 'find the best settings for a mix of calls', [
    'waymark tune',
    'waymark tune --mix commit=1,lookup=100 --partitions 5000 --memory 1000',
    'waymark tune --mix-from <(curl -s broker:4300/metrics) --only workers,shards',
  ])
  withTrialOptions(tuneCommand, '4s')
    .option('--only <names>', `sweep only some of ${SWEEPS.join(', ')}`, parseSweeps)
    .option('--rounds <count>', 'trials of each value', wholeNumber(1, 99), 3)
    .option('--memory <MB>', "limit, or a size as 2GB; default: half the machine's", parseMemory)
    .option('--html <file>', 'where to write the page with the curves', 'waymark-tune.html')
    .action(tune)
}

function withTrialOptions(declared: Command, defaultTime: string): Command {
  const mix = new Option('--mix <weights>', `the shares of ${KINDS.join(', ')}`)
  const mixFrom = new Option('--mix-from <file>', "take the mix from a broker's saved /metrics")
  const time = new Option('--time <duration>', 'how long one trial measures')
  const counts = listOf(1, CLUSTER_SHARDS_MAX)
  return declared
    .addOption(mix.argParser(parseMix).default(DEFAULT_MIX, mixText(DEFAULT_MIX)))
    .addOption(mixFrom.conflicts('mix'))
    .option('--partitions <count>', 'Kafka partitions', wholeNumber(1, 1_000_000), 1000)
    .option('--extents <count>', 'extents in the store at the start', wholeNumber(1), 300_000)
    .option('--callers <count>', 'calls under way at a time', wholeNumber(1, 10_000), 256)
    .option('--threads <counts>', 'calling threads; 0 is the main thread', listOf(0, THREADS_MAX))
    .option('--workers <counts>', 'shard workers, as in 1,2,4', counts)
    .option('--shards <counts>', 'shards, as in 4,8', counts)
    .addOption(time.argParser(parseDuration).default(parseDuration(defaultTime), defaultTime))
    .option('--dir <dir>', 'a directory on the disk to measure', '.')
    .option('-c, --config <file>', 'a config of a node or broker, or settings alone')
    .option('--json', 'print JSON, for scripts')
}

function parseMix(text: string): Mix {
  const weights = text.split(',').map(part => {
    const [, kind, weight] = /^(\w+)=(\d+(?:\.\d+)?)$/.exec(part.trim()) ?? []
    if (KINDS.includes(kind) && Number(weight) > 0) return [kind, Number(weight)]
    throw new InvalidArgumentError(
      `use weights above 0 for ${KINDS.join(', ')}, as in commit=1,get=5`,
    )
  })
  return Object.fromEntries(weights)
}

function parseSweeps(text: string): string[] {
  const names = text.split(',')
  if (names.every(name => SWEEPS.includes(name))) return names
  throw new InvalidArgumentError(`use some of ${SWEEPS.join(', ')}`)
}

function trialOf(flags: TrialFlags): Base {
  const { partitions, extents, callers, mixFrom, config } = flags
  const bytes = mixFrom && readBytes(mixFrom, '--mix-from', 'check the path', METRICS_BYTES_MAX)
  const metrics = bytes ? textOf(bytes, '--mix-from') : undefined
  const mix = metrics === undefined ? flags.mix : mixOfMetrics(metrics)
  if (Object.keys(mix).length === 0) {
    throw invalidRequest('--mix-from has no calls; save the /metrics of a broker that has had load')
  }
  const file = config === undefined ? undefined : openConfig(config)
  return {
    workload: { mix, partitions, extents, callers },
    checks: checkAdviceOf(metrics ?? '', availableParallelism()),
    settings: { ...(file?.settings() ?? allSettings({})), overload: 'wait' },
    ...{ threads: 0, durationMs: flags.time, directory: flags.dir, nodes: file?.nodeCount() ?? 1 },
  }
}

function setUpText({ workload: { mix, callers, partitions, extents }, durationMs }: Trial): string {
  const data = `${plural(extents, 'extent')} in ${plural(partitions, 'partition')}`
  const load = `${mixText(mix)} by ${plural(callers, 'caller')} for ${durationText(durationMs)}`
  const node = 'One node at full load, without replication, with a directory as its bucket'
  const wait = callers > 1 ? '\nLatencies include the wait behind the other callers.' : ''
  return `Waymark ${VERSION} on ${machineText()}.\n${node}.\n${load}, on ${data}.${wait}`
}

/** One trial for each combination of the lists. */
async function bench(flags: TrialFlags): Promise<void> {
  const first = trialOf(flags)
  const [{ settings, workload }, signal] = [first, interruption()]
  const trials: TrialResult[] = []
  await withProgress('Measuring', undefined, async () => {
    for (const threads of flags.threads ?? [0]) {
      for (const shards of flags.shards ?? [settings.shards]) {
        for (const workers of flags.workers ?? [settings.workers]) {
          const own = { ...settings, shards, workers }
          trials.push(await runTrial({ ...first, threads, settings: own }, signal))
        }
      }
    }
  })
  const json = { version: VERSION, machine: machineText(), workload, ...trials[0], trials }
  print(flags, json, setUpText(first), ...trials.flatMap(trialParagraphs))
}

function trialParagraphs(result: TrialResult): string[] {
  const rows = result.calls.map(({ kind, perSecond, p50Ms, p99Ms }) => {
    const [p50, p99] = [p50Ms, p99Ms].map(durationText)
    return { call: kind, perSecond: countText(perSecond), p50, p99 }
  })
  const { callers, main, workers, rest } = result.cpuUsByThread
  const totals = properties({
    callsPerSecond: countText(result.callsPerSecond),
    cpuTimePerCall: durationText(result.cpuUs / 1000),
    ...(result.threads > 0 && { onCallingThreads: durationText(callers / 1000) }),
    onTheMainThread: durationText(main / 1000),
    onWorkers: durationText(workers / 1000),
    onOtherThreads: durationText(rest / 1000),
    eventLoopDelayP99: durationText(result.loopDelayP99Ms),
    [result.isShort ? 'estimatedMemoryBytes' : 'peakMemoryBytes']: result.memoryBytes,
  })
  return [report.settingsText(result), table(rows), totals, report.warnings(result)]
}

async function tune(flags: TuneFlags): Promise<void> {
  const trial = trialOf(flags)
  // Now, not after ten minutes of trials.
  accessSync(dirname(flags.html), constants.W_OK)
  // In a container, totalmem() is the memory of the host.
  const available = Math.min(totalmem(), process.constrainedMemory() || totalmem())
  const memoryBytesMax = flags.memory ?? available / 2
  const result = await sweepWithProgress(trial, flags, memoryBytesMax)
  const setUp = `${setUpText(trial)}\n${plural(flags.rounds, 'round')}, ${timeText(Date.now())}.`
  writeFileSync(flags.html, report.sweepPage(result, setUp))
  const { callsPerSecond, memoryBytes } = result.after
  const scaling = result.scaling.map(point => {
    const [callsPerSecond, predicted] = [point.callsPerSecond, point.predicted].map(countText)
    return { cores: point.value, callsPerSecond, predicted }
  })
  const lines = report.configLines(result)
  const { workload, checks } = trial
  print(
    flags,
    { version: VERSION, machine: machineText(), workload, ...result, checks },
    setUp,
    table(report.choices(result)),
    report.settingsText(result.after),
    `${countText(callsPerSecond)} calls per second with ${bytesText(memoryBytes)}: ` +
      `${report.gainText(result)}.`,
    memoryBytes > memoryBytesMax ? 'No setting was found that stays within the memory limit.' : '',
    report.sweepWarnings(result),
    report.scalingText(result),
    table(scaling) || (flags.only?.includes('cores') ? 'Fewer cores cannot be tried here.' : ''),
    lines && `For your config:\n${lines}`,
    checks === undefined ? '' : checkAdviceText(checks),
    `The curves are in ${flags.html}.`,
  )
}

function sweepWithProgress(trial: Base, flags: TuneFlags, memoryBytesMax: number): Promise<Sweep> {
  // Which threads call is the design of the user's program, so they are varied only on request.
  const { only = SWEEPS.filter(name => name !== 'threads'), rounds, partitions } = flags
  const { memtableBytesMax, blockCacheBytesMax, cacheBytesMax, readPath, ...rest } = trial.settings
  const from = (present: number, list = [present]): number =>
    list.includes(present) ? present : list[0]
  const start = {
    ...{ threads: from(0, flags.threads), shards: from(rest.shards, flags.shards) },
    ...{ workers: from(rest.workers, flags.workers), ioThreads: rest.ioThreads.max },
    ...{ memtableBytesMax, blockCacheBytesMax, cacheBytesMax, readPath },
  }
  const plan = {
    ...{ start, rounds, partitions, nodes: trial.nodes, memoryBytesMax, lists: flags },
    names: TUNED.filter(name => only.includes(name) || name in flags),
    cores: availableParallelism(),
    sweepsCores: only.includes('cores') && canLimitCores(),
  }
  const [total, signal] = [trialCount(plan), interruption()]
  let begun = 0
  return withProgress('Tuning', total, advance =>
    sweep({
      ...plan,
      run: ({ threads, ioThreads: max, ...tuned }, label, cores) => {
        advance(begun++ === 0 ? 0 : 1, label)
        if (!process.stderr.isTTY && !flags.json)
          process.stderr.write(`${begun}/${total} ${label}\n`)
        const settings = { ...trial.settings, ...tuned, ioThreads: { min: 1, max } }
        return runTrial({ ...trial, settings, threads, cores }, signal)
      },
    }),
  )
}
