/**
 * Runs cases in rounds and makes figures of them. Cases that are compared take turns in each round,
 * so that whatever else the machine does meets all of them. A case says itself how long its round
 * took: by tinybench if it is one call in a loop (time-loop.ts), else by its own clock.
 */
import type { Answers } from './answers.ts'
import type { Latencies } from './latencies.ts'

export const WAYMARK = 'waymark'

export interface Round {
  operations: number
  elapsedMs: number
  answers: Answers
  /** Of single calls, where a round is made of calls. */
  latencies?: Latencies
  /** In place of `latencies`, where tinybench has timed the round. */
  statistics?: { p50Us: number; p99Us: number; marginPercent: number }
  /** What else was counted, by name. */
  details?: Record<string, number>
  /** The same, of which the greatest of the rounds counts. */
  maxima?: Record<string, number>
}

/** The least ratio that a case must reach, and the ratio that it aims at. */
export type Target = { must: number; aim: number } & (
  | { /** The ratio is to this store's fastest case. */ peer: string }
  | { /** This detail of the rounds stands in place of a ratio. */ detail: string }
)

export interface Case {
  /** A workload of the fixed vocabulary: docs/run/benchmarks.md. */
  workload: string
  /** Default: waymark. */
  store?: string
  /** What sets the case apart from others of its workload and store. */
  variant: string
  /** What is counted, in plural. */
  unit: string
  /** The others are compared with this case of Waymark, and not with a peer. */
  isBaseline?: boolean
  /** Bytes of keys and values in one operation, where a figure in MB/s says something. */
  operationBytes?: number
  target?: Target | undefined
  /** Before each round, not measured. */
  prepare?: (round: number) => Promise<void> | void
  run: (round: number) => Promise<Round> | Round
  /** After each round, not measured. */
  finish?: (round: number) => Promise<void> | void
}

/** Rates are operations a second over the rounds, latencies the median of the rounds' own. */
export interface Figure {
  bench: string
  workload: string
  store: string
  variant: string
  unit: string
  rounds: number
  median: number
  min: number
  max: number
  /** The median, over the rounds, of the rate divided by the best peer's or the baseline's. */
  ratio?: number
  /** The store and variant of that peer. */
  bestPeer?: string
  medianMbPerSecond?: number
  /** The median duration of a round, in milliseconds. */
  roundMs: number
  p50Us?: number
  p99Us?: number
  /** tinybench's margin of error of a round's mean, at 95 % confidence: the median of the rounds. */
  marginPercent?: number
  /** `reached` is absent when the target's peer was not measured. */
  target?: Target & { reached?: number }
  /** Medians, and the greatest of what is a maximum. */
  details?: Record<string, number>
  /** Answers that were checked in all rounds. */
  checked: number
  /** Of the first round's answers, eight hexadecimal digits. */
  hash: string
}

interface Measured {
  case_: Case
  rounds: Round[]
}

export async function measure(
  bench: string,
  rounds: number,
  cases: readonly Case[],
): Promise<Figure[]> {
  const measured = cases.map((case_): Measured => ({ case_, rounds: [] }))
  for (let round = 0; round < rounds; round++) await runRound(measured, round)
  const best = measured.find(({ case_ }) => case_.isBaseline) ?? bestPeer(measured)
  return measured.map(one => withTarget(figureOf(bench, one, best), one, measured))
}

async function runRound(measured: readonly Measured[], round: number): Promise<void> {
  for (const { case_, rounds } of measured) {
    try {
      await case_.prepare?.(round)
      rounds.push(await case_.run(round))
    } finally {
      await case_.finish?.(round)
    }
  }
}

function bestPeer(measured: readonly Measured[]): Measured | undefined {
  const peers = measured.filter(({ case_ }) => (case_.store ?? WAYMARK) !== WAYMARK)
  const median = ({ rounds }: Measured): number => medianOf(rounds.map(rate))
  return peers.toSorted((a, b) => median(b) - median(a))[0]
}

function ratioOf({ rounds }: Measured, other: Measured): number {
  return medianOf(rounds.map((round, i) => rate(round) / rate(other.rounds[i])))
}

function withTarget(figure: Figure, own: Measured, all: readonly Measured[]): Figure {
  const { target } = own.case_
  if (target === undefined) return figure
  let reached: number | undefined
  if ('detail' in target) reached = figure.details?.[target.detail]
  else {
    const peer = bestPeer(all.filter(({ case_ }) => case_.store === target.peer))
    reached = peer && ratioOf(own, peer)
  }
  return { ...figure, target: reached === undefined ? target : { ...target, reached } }
}

function figureOf(bench: string, own: Measured, best?: Measured): Figure {
  const { case_, rounds } = own
  const rates = rounds.map(rate)
  const median = medianOf(rates)
  const { workload, store = WAYMARK, variant, unit, operationBytes } = case_
  return {
    ...{ bench, workload, store, variant, unit, rounds: rounds.length },
    ...{ median, min: Math.min(...rates), max: Math.max(...rates) },
    ...(best !== undefined && { ratio: ratioOf(own, best) }),
    ...(best !== undefined &&
      !best.case_.isBaseline && { bestPeer: `${best.case_.store}, ${best.case_.variant}` }),
    ...(operationBytes !== undefined && { medianMbPerSecond: (median * operationBytes) / 1e6 }),
    roundMs: medianOf(rounds.map(round => round.elapsedMs)),
    ...latencyFigures(rounds),
    ...detailFigures(rounds),
    checked: rounds.reduce((sum, { answers }) => sum + answers.checked, 0),
    hash: rounds[0].answers.hash.toString(16).padStart(8, '0'),
  }
}

function rate({ operations, elapsedMs }: Round): number {
  return (operations / elapsedMs) * 1000
}

function latencyFigures(rounds: readonly Round[]): Partial<Round['statistics']> {
  const timed = rounds.flatMap(({ statistics }) => statistics ?? [])
  if (timed.length > 0) {
    return {
      p50Us: medianOf(timed.map(({ p50Us }) => p50Us)),
      p99Us: medianOf(timed.map(({ p99Us }) => p99Us)),
      marginPercent: medianOf(timed.map(({ marginPercent }) => marginPercent)),
    }
  }
  const percentiles = rounds.flatMap(({ latencies }) =>
    latencies === undefined ? [] : [latencies.percentilesUs([0.5, 0.99])],
  )
  if (percentiles.length === 0) return {}
  return {
    p50Us: medianOf(percentiles.map(([p50]) => p50)),
    p99Us: medianOf(percentiles.map(([, p99]) => p99)),
  }
}

function detailFigures(rounds: readonly Round[]): { details?: Record<string, number> } {
  const details: Record<string, number> = {}
  for (const name of Object.keys(rounds[0].details ?? {})) {
    details[name] = medianOf(rounds.map(round => round.details?.[name] ?? 0))
  }
  for (const name of Object.keys(rounds[0].maxima ?? {})) {
    details[name] = Math.max(...rounds.map(round => round.maxima?.[name] ?? 0))
  }
  return Object.keys(details).length === 0 ? {} : { details }
}

function medianOf(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2
}
