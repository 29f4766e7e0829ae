/** The figures of a cluster with stateless brokers. */
import { MEMBER_DETAILS } from '../append/members.ts'
import { POSTGRES } from '../append/postgres.ts'
import { PEER_SETUPS, SETUP_CALLS, SETUPS } from '../append/setups.ts'
import { type Blocks, command, latenciesOf, rough, table } from './markdown.ts'
import { cpuRatio } from './ratios.ts'
import { cpuUs, detailOf, type Kept } from './results.ts'

const OWN_ROWS = [
  ['on one node', SETUPS.single],
  ['on three members, eight shards', SETUPS.stateless],
  ['on three members, three shards', SETUPS.threeShards],
] as const

export const FLEET_BLOCKS: Blocks = {
  setups({ fleet }) {
    const rows = Object.entries(SETUP_CALLS).flatMap(([name, call]) => {
      const [single, replicated] = [PEER_SETUPS.single, PEER_SETUPS.replicated].map(setup =>
        fleet.of('setups', `${call}, ${setup}`, POSTGRES),
      )
      const row = (setup: string, figure: Kept): string[] => [
        `${name} ${setup}`,
        ...[rough(figure.median), rough(cpuUs(figure))],
        ...[single, replicated].map(peer =>
          figure.store === POSTGRES ? '' : cpuRatio(figure, peer),
        ),
        latenciesOf(figure).join('; '),
      ]
      return [
        ...OWN_ROWS.map(([text, setup]) => row(text, fleet.of('setups', `${call}, ${setup}`))),
        row(`in ${POSTGRES}`, single),
        row(`in ${POSTGRES} with standbys`, replicated),
      ]
    })
    const ratios = ['ratio to one server', 'ratio with standbys']
    const head = ['call', 'per second', 'µs of CPU time', ...ratios, 'p50; p99, ms']
    return `${command(fleet)}\n\n${table(head, rows)}`
  },

  members({ fleet }) {
    const { addedMs, brokers, cores, fleetBrokers, estimatedBusy, measuredBusy } = MEMBER_DETAILS
    const checkOf = (figure: Kept): string[] => {
      if (figure.details?.[fleetBrokers] === undefined) return ['', '']
      const busy = [estimatedBusy, measuredBusy].map(name => rough(detailOf(figure, name), '%'))
      return [`${detailOf(figure, fleetBrokers)}`, busy.join('; ')]
    }
    return table(
      [
        ...['three members', 'ms for a further object', 'brokers, computed'],
        ...[
          "a member's cores, computed",
          'largest fleet run',
          'its main threads busy: computed; measured',
        ],
      ],
      fleet
        .casesOf('members')
        .map(figure => [
          figure.variant.replace(/^3 shards/, 'one shard each'),
          ...[addedMs, brokers, cores].map(name => rough(detailOf(figure, name))),
          ...checkOf(figure),
        ]),
    )
  },
}
