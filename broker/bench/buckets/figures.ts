/** The figures of bench:buckets, from the rounds of a load. */
import { verdictOf } from '../targets.ts'
import type { Spent } from './subject.ts'
import { KINDS, type ThreadTimes } from './thread-times.ts'

export interface Round extends Spent {
  /** MB of events before compression, or lookups. */
  readonly units: number
}

interface Names {
  readonly load: string
  readonly bucket: string
  readonly codec: string
  readonly build: string
}

export interface Figure extends Names {
  /** CPU time for a unit, in microseconds: the medians of the rounds. */
  readonly cpuUs: ThreadTimes
  /** For 1000 units, which is a GB, in all rounds together. */
  readonly fullCollections: number
  /** CPU time of all threads, over that of the first build in the same round: the median. */
  readonly ratio: number
  /** The same for the main thread. */
  readonly mainRatio: number
}

/** By codec: the most time of the main thread for producing, against the release BASELINE. */
const MAIN_RATIOS_MAX: Readonly<Record<string, number>> = {
  none: 0.7,
  lz4: 0.4,
  zstd: 0.4,
  gzip: 0.5,
}
export const BASELINE = '0.3.0'

const NAME_COLUMNS = ['load', 'bucket', 'codec'] as const

export const HEADING: string = [
  'CPU us for a MB of events or a lookup; full collections for a GB or 1000 lookups',
  line(NAME_COLUMNS, [...KINDS, 'full', 'ratio', 'of main'], 'build'),
].join('\n')

export function figureOf(names: Names, rounds: readonly Round[], first: readonly Round[]): Figure {
  const perUnit = ({ cpuMs, units }: Round, kind: keyof ThreadTimes): number =>
    (1000 * cpuMs[kind]) / units
  const medians = KINDS.map(kind => [kind, median(rounds.map(round => perUnit(round, kind)))])
  const total = (field: 'units' | 'fullCollections'): number =>
    rounds.reduce((sum, round) => sum + round[field], 0)
  const ratioOf = (kind: keyof ThreadTimes): number =>
    median(rounds.map((round, i) => perUnit(round, kind) / perUnit(first[i], kind)))
  return {
    ...names,
    cpuUs: Object.fromEntries(medians),
    fullCollections: (1000 * total('fullCollections')) / total('units'),
    ratio: ratioOf('all'),
    mainRatio: ratioOf('main'),
  }
}

/** @param isJudged the figure's ratios are against the release BASELINE */
export function figureLine(figure: Figure, isJudged: boolean): string {
  const { load, codec, ratio, mainRatio } = figure
  const most = isJudged && load === 'produce' ? MAIN_RATIOS_MAX[codec] : undefined
  const target = most && ` (main must: at most ${most}, ${verdictOf(mainRatio <= most)})`
  const times = KINDS.map(kind => Math.round(figure.cpuUs[kind]).toString())
  return line(
    NAME_COLUMNS.map(column => figure[column]),
    [...times, figure.fullCollections.toFixed(1), ratio.toFixed(2), mainRatio.toFixed(2)],
    figure.build + (target ?? ''),
  )
}

function line(names: readonly string[], numbers: readonly string[], build: string): string {
  const cells = [...names.map(name => name.padEnd(9)), ...numbers.map(text => text.padStart(7))]
  return `${cells.join(' ')}  ${build}`
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  return (sorted[sorted.length >> 1] + sorted[(sorted.length - 1) >> 1]) / 2
}
