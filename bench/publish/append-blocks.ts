/** The figures of the suite `append`. */
import { PAIR_BYTES } from '../append/costs.ts'
import { APART, LEAST_SHARE, SHARED } from '../append/leaderless.ts'
import { POSTGRES } from '../append/postgres.ts'
import { type Blocks, command, latenciesOf, rough, table } from './markdown.ts'
import { cpuRatio, rateRatio } from './ratios.ts'
import { cpuUs, detailOf, type Kept } from './results.ts'

const COST_COLUMNS = {
  'calling threads, µs': 'callers us',
  'workers, µs': 'workers us',
  'main thread, µs': 'main us',
  'I/O pool and other, µs': 'rest us',
  'WAL bytes': 'log bytes',
  'flushed bytes': 'flushed bytes',
}

export const APPEND_BLOCKS: Blocks = {
  postgres({ append }) {
    const rows = [...append.casesOf('append'), ...append.casesOf('fetch')].map(own => {
      const peer = append.of(own.workload, own.variant, POSTGRES)
      return [
        `${own.workload} ${own.variant}`,
        ...[rough(own.median), rough(peer.median), rateRatio(own, peer)],
        ...[rough(cpuUs(own)), rough(cpuUs(peer)), cpuRatio(own, peer)],
        ...[own, peer].map(figure => latenciesOf(figure).join('; ')),
      ]
    })
    const theirs = `${POSTGRES}'s`
    const head = [
      ...['call', 'per second', theirs, 'ratio'],
      ...['µs of CPU time', theirs, 'ratio', 'p50; p99, ms', theirs],
    ]
    return `${command(append)}\n\n${table(head, rows)}`
  },

  'append costs'({ append }) {
    const figures = append.casesOf('costs')
    const rows = figures.map(figure => [
      figure.variant,
      ...Object.values(COST_COLUMNS).map(name => rough(detailOf(figure, name))),
    ])
    const sizes = figures
      .flatMap(({ details }) => details?.[PAIR_BYTES] ?? [])
      .map(bytes => `After a compaction, a pair takes ${rough(bytes)} bytes in SSTables.`)
    return [table(['call', ...Object.keys(COST_COLUMNS)], rows), ...sizes].join('\n\n')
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
