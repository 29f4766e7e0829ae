/**
 * Runs cases in rounds and makes figures of them. Cases that are compared take turns in each round,
 * and every other round has them in reverse order: a machine whose speed drifts then favours none.
 * A ratio is always between two cases of the same round. A case says itself how long its round
 * took: by tinybench if it is one call in a loop (time-loop.ts), else by its own clock.
 */
import { Answers } from './answers.ts'
import { type Estimate, estimateOf, median, percentile, ratioOf, sum } from './statistics.ts'
import { BASELINE, FIRST_BUILD, type Outcome, type Target } from './targets.ts'

export const WAYMARK = 'waymark'
/** As the store of a case: it shows what the machine can do at best, and is no peer. */
export const LIMIT = 'limit'
export const RATE = 'rate'
export const P50 = 'p50'

export interface Round {
  operations: number
  elapsedMs: number
  /** In place of those that run() was given, if another thread or a loop has checked them. */
  answers?: Answers
  /** The times of single calls, if a round is made of calls. */
  latenciesMs?: readonly number[]
  /** In place of `latenciesMs`, where tinybench has timed the round. */
  statistics?: Statistics
  /** Further counts, by name. The median of the rounds counts. */
  details?: Record<string, number>
  /** The same, of which the greatest counts. */
  maxima?: Record<string, number>
}

interface Statistics {
  p50Us: number
  p99Us: number
  /** tinybench's margin of error of a round's mean, at 95 % confidence. */
  marginPercent?: number
}

export interface Case {
  /** One of the suite's workloads. */
  workload: string
  /** Default: waymark. */
  store?: string | undefined
  /** The name of its Build, if several are compared. */
  build?: string | undefined
  /** This text sets the case apart from others of its workload and store. */
  variant: string
  /** Cases of different groups take turns, but are not compared with each other. */
  group?: string
  /** The counted thing, in plural. Absent: the case has no rate, and only its details count. */
  unit?: string
  /** The others of its build are compared with this case, and not with a peer. */
  isBaseline?: boolean
  /** Bytes of keys and values in one operation, where a figure in MB/s says something. */
  operationBytes?: number | undefined
  targets?: readonly Target[] | undefined
  /** In place of --rounds. Of cases that take turns, that of the first counts. */
  roundCount?: number | undefined
  /** Before each round, not measured. */
  prepare?: (round: number) => unknown
  run: (answers: Answers, round: number) => Promise<Round> | Round
  /** After each round, not measured. */
  finish?: (round: number) => unknown
}

/** Rates are operations a second over the rounds, latencies the median of the rounds' own. */
export interface Figure
  extends Pick<Case, 'workload' | 'build' | 'variant' | 'unit'>,
    Partial<Statistics> {
  title: string
  store: string
  rounds: number
  median: number
  min: number
  max: number
  /** Each round was one operation, such as a start: its time says more than its rate. */
  isSingle?: boolean
  /** The rate over the baseline's, or else the best peer's. */
  ratio?: number
  /** Its interval with 95 % confidence, as in an Estimate. */
  ratioInterval?: Estimate['interval']
  /** The store and variant of that peer. */
  bestPeer?: string
  /** The rate over that of the limit. */
  limitRatio?: number
  /** The rate over that of the same case in the first build. */
  buildRatio?: number
  /** The same with its interval, by name: RATE, P50 and each detail. Not in the first build. */
  buildRatios?: Record<string, Estimate>
  medianMbPerSecond?: number
  /** The median duration of a round, in milliseconds. */
  roundMs: number
  targets?: Outcome[]
  details?: Record<string, number>
  /** The value in each round, by name: RATE and each detail that all rounds have. */
  byRound?: Record<string, number[]>
  /** Answers that were checked in all rounds. */
  checked: number
  /** The hash of the first round's answers, eight hexadecimal digits. */
  hash: string
}

type CheckedRound = Round & { answers: Answers }

interface Measured extends Case {
  store: string
  rounds: CheckedRound[]
}

export async function measure(
  title: string,
  rounds: number,
  cases: readonly Case[],
): Promise<Figure[]> {
  const all = cases.map((one): Measured => ({ ...one, store: one.store ?? WAYMARK, rounds: [] }))
  for (let round = 0; round < rounds; round++) {
    for (const one of turnsOf(all, round)) one.rounds.push(await runRound(one, round))
  }
  return all.map(one => {
    const compared = all.filter(({ group }) => group === one.group)
    return { title, ...figureOf(one), ...comparisonsOf(one, compared) }
  })
}

/** The builds of a case also move on by one place after every two rounds: each has each place. */
function turnsOf(all: readonly Measured[], round: number): Measured[] {
  const turns = all.map(one => {
    const builds = all.filter(other => isSameCase(one, other))
    return builds[(builds.indexOf(one) + (round >> 1)) % builds.length] ?? one
  })
  return round % 2 === 0 ? turns : turns.toReversed()
}

function isSameCase(one: Measured, other: Measured): boolean {
  return one.build !== undefined && other.build !== undefined && one.variant === other.variant
}

export async function runRound(one: Case, round: number): Promise<CheckedRound> {
  const { prepare, run, finish } = one
  const answers = new Answers()
  await prepare?.(round)
  try {
    return { answers, ...(await run(answers, round)) }
  } finally {
    await finish?.(round)
  }
}

function figureOf(own: Measured): Omit<Figure, 'title'> {
  const { workload, store, build, variant, unit, operationBytes, rounds } = own
  const rates = valuesOf(own)
  const details = detailsOf(own)
  return {
    ...{ workload, store, variant, rounds: rounds.length },
    ...(build && { build }),
    ...(unit && { unit }),
    ...{ median: median(rates), min: Math.min(...rates), max: Math.max(...rates) },
    ...(rounds.every(({ operations }) => operations === 1) && { isSingle: true }),
    ...(operationBytes && { medianMbPerSecond: (median(rates) * operationBytes) / 1e6 }),
    roundMs: median(rounds.map(({ elapsedMs }) => elapsedMs)),
    ...mediansOf(rounds.map(statisticsOf)),
    ...(Object.keys(details).length > 0 && { details }),
    byRound: { [RATE]: rates, ...detailsByRound(own) },
    checked: sum(rounds.map(({ answers }) => answers.checked)),
    hash: rounds[0].answers.hash.toString(16).padStart(8, '0'),
  }
}

function detailsByRound(own: Measured): Record<string, number[]> {
  const all = Object.keys(detailsOf(own)).map(name => [name, valuesOf(own, name)] as const)
  return Object.fromEntries(all.filter(([, values]) => values.every(Number.isFinite)))
}

function comparisonsOf(own: Measured, all: readonly Measured[]): Partial<Figure> {
  const baseline = otherOf(own, all, BASELINE)
  const peers = all.filter(({ store }) => store !== WAYMARK && store !== LIMIT)
  const best = own.unit && (baseline ?? fastest(peers))
  const { interval } = (best && estimateOf(ratiosOf(valuesOf(own), valuesOf(best)))) || {}
  const limit = own.unit && all.find(({ store }) => store === LIMIT)
  const first = otherOf(own, all, FIRST_BUILD)
  const outcomeOf = (target: Target): Outcome => {
    const { beside, detail } = target
    const alone = detail === undefined ? median(valuesOf(own)) : detailsOf(own)[detail]
    const other = beside && otherOf(own, all, beside)
    const reached = beside === undefined ? alone : other && medianRatio(own, other, detail)
    return typeof reached === 'number' && !Number.isNaN(reached) ? { ...target, reached } : target
  }
  return {
    ...(best && { ratio: medianRatio(own, best) }),
    ...(interval && best !== own && { ratioInterval: interval }),
    ...(limit && limit !== own && { limitRatio: medianRatio(own, limit) }),
    ...(best && !baseline && { bestPeer: `${best.store}, ${best.variant}` }),
    ...(first && own.unit && { buildRatio: medianRatio(own, first) }),
    ...(first && first !== own && { buildRatios: buildRatiosOf(own, first) }),
    ...(own.targets && { targets: own.targets.map(outcomeOf) }),
  }
}

function buildRatiosOf(own: Measured, first: Measured): Record<string, Estimate> {
  const p50sOf = ({ rounds }: Measured): number[] =>
    rounds.map(round => statisticsOf(round).p50Us ?? Number.NaN)
  const ratios = {
    ...(own.unit && { [RATE]: ratiosOf(valuesOf(own), valuesOf(first)) }),
    [P50]: ratiosOf(p50sOf(own), p50sOf(first)),
  } as Record<string, number[]>
  for (const detail of Object.keys(detailsOf(own))) {
    ratios[detail] = ratiosOf(valuesOf(own, detail), valuesOf(first, detail))
  }
  const known = Object.entries(ratios).filter(([, values]) => values.every(Number.isFinite))
  return Object.fromEntries(known.map(([name, values]) => [name, estimateOf(values)]))
}

/** @param beside as in a Target */
function otherOf(own: Measured, all: readonly Measured[], beside: string): Measured | undefined {
  if (beside === BASELINE) return all.find(one => one.isBaseline && one.build === own.build)
  if (beside !== FIRST_BUILD) return fastest(all.filter(({ store }) => store === beside))
  return all.find(one => isSameCase(one, own))
}

function fastest(some: readonly Measured[]): Measured | undefined {
  return some.toSorted((a, b) => median(valuesOf(b)) - median(valuesOf(a)))[0]
}

/** The median of the rounds' ratios. */
function medianRatio(own: Measured, other: Measured, detail?: string): number {
  return median(ratiosOf(valuesOf(own, detail), valuesOf(other, detail)))
}

function ratiosOf(values: readonly number[], others: readonly number[]): number[] {
  return values.map((value, round) => ratioOf(value, others[round]))
}

/** For each round a detail, or else the rate. */
function valuesOf({ rounds }: Measured, detail?: string): number[] {
  if (detail !== undefined) return rounds.map(({ details }) => details?.[detail] ?? Number.NaN)
  return rounds.map(({ operations, elapsedMs }) => (operations / elapsedMs) * 1000)
}

function statisticsOf({ statistics, latenciesMs = [] }: Round): Partial<Statistics> {
  if (latenciesMs.length === 0) return statistics ?? {}
  return { p50Us: 1000 * percentile(latenciesMs, 0.5), p99Us: 1000 * percentile(latenciesMs, 0.99) }
}

function detailsOf({ rounds }: Measured): Record<string, number> {
  const [details, maxima] = [rounds.map(one => one.details), rounds.map(one => one.maxima)]
  return { ...mediansOf(details), ...mediansOf(maxima, values => Math.max(...values)) }
}

/** For each name, the median of the rounds that have it. */
function mediansOf(
  rounds: readonly (Readonly<Record<string, number>> | undefined)[],
  combine: (values: number[]) => number = median,
): Record<string, number> {
  const names = new Set(rounds.flatMap(round => Object.keys(round ?? {})))
  const of = (name: string): number => combine(rounds.flatMap(round => round?.[name] ?? []))
  return Object.fromEntries([...names].map(name => [name, of(name)]))
}
