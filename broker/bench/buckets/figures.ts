/** The figures of bench:buckets, from the rounds of a load. */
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
}

const NAME_COLUMNS = ['load', 'bucket', 'codec'] as const

export const HEADING: string = [
  'CPU us for a MB of events or a lookup; full collections for a GB or 1000 lookups',
  line(NAME_COLUMNS, [...KINDS, 'full', 'ratio'], 'build'),
].join('\n')

export function figureOf(names: Names, rounds: readonly Round[], first: readonly Round[]): Figure {
  const perUnit = ({ cpuMs, units }: Round, kind: keyof ThreadTimes): number =>
    (1000 * cpuMs[kind]) / units
  const medians = KINDS.map(kind => [kind, median(rounds.map(round => perUnit(round, kind)))])
  const total = (field: 'units' | 'fullCollections'): number =>
    rounds.reduce((sum, round) => sum + round[field], 0)
  return {
    ...names,
    cpuUs: Object.fromEntries(medians),
    fullCollections: (1000 * total('fullCollections')) / total('units'),
    ratio: median(rounds.map((round, i) => perUnit(round, 'all') / perUnit(first[i], 'all'))),
  }
}

export function figureLine(figure: Figure): string {
  const times = KINDS.map(kind => Math.round(figure.cpuUs[kind]).toString())
  return line(
    NAME_COLUMNS.map(column => figure[column]),
    [...times, figure.fullCollections.toFixed(1), figure.ratio.toFixed(2)],
    figure.build,
  )
}

function line(names: readonly string[], numbers: readonly string[], build: string): string {
  const cells = [...names.map(name => name.padEnd(9)), ...numbers.map(text => text.padStart(6))]
  return `${cells.join(' ')}  ${build}`
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  return (sorted[sorted.length >> 1] + sorted[(sorted.length - 1) >> 1]) / 2
}
