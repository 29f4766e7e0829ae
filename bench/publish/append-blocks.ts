/** The figures of the suite `append`. */
import { POSTGRES } from '../append/postgres.ts'
import { type Blocks, command, latenciesOf, rough, table } from './markdown.ts'
import { cpuRatio, rateRatio } from './ratios.ts'
import { cpuUs } from './results.ts'

/** The table of set-ups has these calls, also on one node. */
const IN_SETUPS = ['50 batches with producers', 'the newest extents']

export const APPEND_BLOCKS: Blocks = {
  postgres({ append }) {
    const cases = ['append', 'fetch']
      .flatMap(workload => append.casesOf(workload))
      .filter(({ variant }) => !IN_SETUPS.includes(variant))
    const rows = cases.map(own => {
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
}
