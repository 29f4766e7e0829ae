/** The broker's figures as ratios to those of Apache Kafka in the same workload. */
import type { Figure } from '../../bench/measure.ts'
import { RESIDENT } from './starts.ts'
import { AS_IT_COMES, KAFKA } from './subjects.ts'
import { verdictOf } from './targets.ts'
import { RATE_TARGETS } from './workloads.ts'

export interface Comparison {
  readonly workload: string
  readonly variant: string
  /** The case of Kafka. */
  readonly against: string
  /** The ratios of medians, the broker's over Kafka's, by what was measured. */
  readonly ratios: Record<string, number>
}

/** Cases that Kafka has nothing to compare with. */
const UNLIKE = /, S3$|^Broker\.start/
const PACED = ['latency', 'producers']

export function comparisonsOf(figures: readonly Figure[]): Comparison[] {
  const own = figures.filter(({ store, variant }) => store === 'waymark' && !UNLIKE.test(variant))
  return own.flatMap(figure =>
    figures
      .filter(({ store, workload }) => store === KAFKA && workload === figure.workload)
      .map(peer => ({
        workload: figure.workload,
        variant: figure.variant,
        against: peer.variant.slice(peer.variant.lastIndexOf(', ') + 2),
        ratios: ratiosOf(figure, peer),
      })),
  )
}

function ratiosOf(own: Figure, peer: Figure): Record<string, number> {
  const measures: Record<string, (figure: Figure) => number | undefined> = {
    // The rate of a paced load is that of its generator.
    rate: ({ workload, median }) => (PACED.includes(workload) ? undefined : median),
    p50: ({ workload, p50Us }) => (PACED.includes(workload) ? p50Us : undefined),
    p99: ({ workload, p99Us }) => (PACED.includes(workload) ? p99Us : undefined),
    'CPU time': ({ details }) => details?.['CPU us each'],
    memory: ({ details }) => details?.[RESIDENT],
  }
  const ratios = Object.entries(measures).map(([name, of]): [string, number] => [
    name,
    (of(own) ?? Number.NaN) / (of(peer) ?? Number.NaN),
  ])
  return Object.fromEntries(ratios.filter(([, ratio]) => Number.isFinite(ratio)))
}

export function comparisonLine({ workload, variant, against, ratios }: Comparison): string {
  const texts = Object.entries(ratios).map(([name, ratio]) => `${name} ${ratio.toFixed(2)}`)
  const isJudged = variant.endsWith(', directory') && against === AS_IT_COMES
  const least = isJudged ? RATE_TARGETS[workload] : undefined
  if (least) texts.push(`the rate must be ${least}: ${verdictOf(ratios.rate >= least)}`)
  return `${workload.padEnd(16)} ${variant.padEnd(46)} ${against.padEnd(18)} ${texts.join(', ')}`
}
