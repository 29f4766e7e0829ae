/** The figures of the suite `append`. */
import { APPENDS } from '../append/appends.ts'
import { FETCHES } from '../append/fetches.ts'
import { APART, LEAST_SHARE, SHARED } from '../append/leaderless.ts'
import { POSTGRES } from '../append/postgres.ts'
import { type Blocks, command, latenciesOf, rough, table } from './markdown.ts'
import { cpuRatio, rateRatio } from './ratios.ts'
import { cpuUs, detailOf, type Kept, type RunResults } from './results.ts'

const CASES = [
  ...Object.keys(APPENDS).map(variant => ['append', variant]),
  ...Object.keys(FETCHES).map(variant => ['fetch', variant]),
]

/** A table with a row for each case. */
function compared(run: RunResults, head: string[], cells: (own: Kept, peer: Kept) => string[]) {
  const rows = CASES.map(([workload, variant]) => [
    `${workload} ${variant}`,
    ...cells(run.of(workload, variant), run.of(workload, variant, POSTGRES)),
  ])
  return table(head, rows)
}

export const APPEND_BLOCKS: Blocks = {
  postgres({ append }) {
    const both = ['Waymark', POSTGRES, 'ratio']
    const rates = compared(append, ['calls per second', ...both], (own, peer) => [
      rough(own.median),
      rough(peer.median),
      rateRatio(own, peer),
    ])
    const times = compared(append, ['µs of CPU time for a call', ...both], (own, peer) => [
      rough(cpuUs(own)),
      rough(cpuUs(peer)),
      cpuRatio(own, peer),
    ])
    const head = ['latency, ms', 'p50', 'p99', `${POSTGRES}'s p50`, `${POSTGRES}'s p99`]
    const latencies = compared(append, head, (...figures) => figures.flatMap(latenciesOf))
    return [command(append), rates, times, latencies].join('\n\n')
  },

  leaderless({ append }) {
    const [apart, shared] = [APART, SHARED].map(variant => append.of('leaderless', variant))
    const row = (name: string, figure: Kept, ratio: string): string[] => [
      ...[name, rough(figure.median), ratio, rough(detailOf(figure, LEAST_SHARE))],
      ...[...latenciesOf(figure), rough(cpuUs(figure))],
    ]
    return table(
      [
        ...['three nodes', 'commits per second', 'ratio', LEAST_SHARE],
        ...['p50, ms', 'p99, ms', 'µs of CPU time'],
      ],
      [
        row('`addObjects` to separate partitions', apart, ''),
        row('`append` to the same partitions', shared, rateRatio(shared, apart)),
      ],
    )
  },
}
