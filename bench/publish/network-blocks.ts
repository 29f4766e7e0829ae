/** The figures of the suite `network`. */
import { ETCD } from '../store/peers/peers.ts'
import { type Blocks, command, rough, table } from './markdown.ts'
import { detailOf } from './results.ts'

export const NETWORK_BLOCKS: Blocks = {
  network({ network }) {
    const own = (workload: string, detail: string, unit = ''): string[] => [
      rough(detailOf(network.of(workload), detail), unit),
      '',
    ]
    const both: typeof own = (workload, detail, unit = '') =>
      [network.of(workload), network.of(workload, '', ETCD)].map(figure =>
        rough(detailOf(figure, detail), unit),
      )
    const trips = (call: string, cells = both): string[] =>
      ['leader', 'follower'].flatMap(role => cells('round-trips', `${call}, ${role}`))
    const calls = table(
      ['round trips, at 100 ms', 'on the leader', "on etcd's", 'on a follower', "on etcd's"],
      [
        ['a linearizable read', ...trips('read')],
        ['a commit', ...trips('commit')],
        ['an id and a commit; in etcd, a lease and a put', ...trips('id and commit')],
        ['the same with `objectBuilder({ reserve })`', ...trips('reserved id and commit', own)],
      ],
    )
    // biome-ignore format: a table
    const faults = table(['condition', 'figure', 'Waymark', 'etcd'], [
      ['a member lacks 2.4 MB', 'sent by the leader', ...both('catch-up', 'MB sent', 'MB')],
      ['2.4 MB at once on 10 Mbit/s', 'elections', ...both('burst', 'elections')],
      ['one of two name servers is dead', "from a member's restart to its first write", ...both('name-server', 'seconds', 's')],
      ['the leader vanishes', 'until a write succeeds', ...both('vanish', 'seconds', 's')],
      ['the same, while writers saturate the cores', 'until a write succeeds', ...both('vanish-busy', 'seconds', 's')],
      ['a broker loses its peers', "until a producer's send fails", ...own('isolated', 'seconds', 's')],
      ['all connections to the bucket die silently', 'three uploads in turn', ...own('dead-pool', 'seconds', 's')],
    ])
    return [command(network), calls, faults].join('\n\n')
  },
}
