/** Writes the figures into the pages, each block between the markers that have its name. */
import { APPEND_BLOCKS } from './append-blocks.ts'
import { BROKER_BLOCKS } from './broker-blocks.ts'
import { FLEET_BLOCKS } from './fleet-blocks.ts'
import { LEADERLESS_BLOCKS } from './leaderless-blocks.ts'
import type { Blocks } from './markdown.ts'
import { NETWORK_BLOCKS } from './network-blocks.ts'
import type { AllResults } from './results.ts'
import { STORE_BLOCKS } from './store-blocks.ts'
import { THREAD_BLOCKS } from './thread-blocks.ts'

export const PAGES = ['README.md', 'docs/run/benchmarks.md', 'docs/run/sizing.md'] as const
const MARKED = /^(<!-- figures: (.+) -->)$[\s\S]*?^(<!-- end of figures -->)$/gm

export const BLOCKS: Blocks = {
  ...APPEND_BLOCKS,
  ...FLEET_BLOCKS,
  ...LEADERLESS_BLOCKS,
  ...STORE_BLOCKS,
  ...THREAD_BLOCKS,
  ...BROKER_BLOCKS,
  ...NETWORK_BLOCKS,
  'set-up'(results) {
    const heads = Object.values(results).map(({ head }) => head)
    const peers = heads.flatMap(({ peers }) => Object.entries(peers).map(peer => peer.join(' ')))
    const { version, machine } = results.store.usual
    return `Unless their command says otherwise, the figures are of Waymark ${version} on ${machine}. The other programs are ${[...new Set(peers)].join(', ')}.`
  },
}

/** @throws Error for an unknown marker, or a figure that the results lack */
export function withFigures(page: string, results: AllResults): string {
  return page.replace(MARKED, (_, begin: string, name: string, end: string) => {
    if (!Object.hasOwn(BLOCKS, name)) throw new Error(`there are no figures named '${name}'`)
    return [begin, BLOCKS[name](results), end].join('\n\n')
  })
}
