/** The figures of a cluster with stateless brokers. */
import { MEMBER_DETAILS } from '../append/members.ts'
import { POSTGRES } from '../append/postgres.ts'
import { SETUP_CALLS, SETUPS } from '../append/setups.ts'
import { type Blocks, command, latenciesOf, rough, table } from './markdown.ts'
import { cpuRatio } from './ratios.ts'
import { cpuUs, detailOf, type Kept } from './results.ts'

export const FLEET_BLOCKS: Blocks = {
  setups({ fleet }) {
    const rows = Object.entries(SETUP_CALLS).flatMap(([name, call]) => {
      const peer = fleet.of('setups', `${call}*`, POSTGRES)
      const row = (setup: string, figure: Kept): string[] => [
        `${name} ${setup}`,
        ...[rough(figure.median), rough(cpuUs(figure))],
        figure === peer ? '' : cpuRatio(figure, peer),
        latenciesOf(figure).join('; '),
      ]
      const own = [SETUPS.single, SETUPS.stateless].map(one =>
        row(one, fleet.of('setups', `${call}, ${one}`)),
      )
      return [...own, row(`in ${POSTGRES}`, peer)]
    })
    const head = ['call', 'per second', 'µs of CPU time', 'ratio', 'p50; p99, ms']
    return `${command(fleet)}\n\n${table(head, rows)}`
  },

  members({ fleet }) {
    const { mainMs, brokers, cores } = MEMBER_DETAILS
    return table(
      ['three members', 'ms for an object', 'brokers, computed', "a member's cores, computed"],
      fleet
        .casesOf('members')
        .map(figure => [
          figure.variant,
          ...[mainMs, brokers, cores].map(name => rough(detailOf(figure, name))),
        ]),
    )
  },
}
