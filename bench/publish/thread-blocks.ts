/** The CPU times by thread, from which Capacity planning estimates the throughput. */
import { countText } from '../../src/main/base/units.ts'
import { PAIR_BYTES } from '../append/costs.ts'
import { type Blocks, rough, table } from './markdown.ts'
import { type AllResults, detailOf, type Kept } from './results.ts'

const THREADS = {
  'calling threads, µs': 'callers us',
  'workers, µs': 'workers us',
  'main thread, µs': 'main us',
  'I/O pool and other, µs': 'rest us',
}

const commitOf = ({ store }: AllResults): Kept => store.of('threads', 'flushes and compactions')

/** As the table shows them, so that a reader can compute the claim below it. */
function timesOf(figure: Kept): number[] {
  return Object.values(THREADS).map(name => Number(detailOf(figure, name).toPrecision(2)))
}

export const THREAD_BLOCKS: Blocks = {
  'thread times'(results) {
    const appends = results.append.casesOf('costs').filter(one => one.variant.includes('append'))
    const times = table(
      ['call', ...Object.keys(THREADS)],
      [
        ['a commit', ...timesOf(commitOf(results)).map(String)],
        ...appends.map(figure => [figure.variant, ...timesOf(figure).map(String)]),
      ],
    )
    const sizes = appends
      .flatMap(({ details }) => details?.[PAIR_BYTES] ?? [])
      .map(bytes => `After a compaction, a pair takes ${rough(bytes)} bytes in SSTables.`)
    return [times, ...sizes].join('\n\n')
  },

  'main thread'(results) {
    const [callers, workers, main, rest] = timesOf(commitOf(results))
    const cores = Math.round((callers + workers + main + rest) / main)
    const commits = countText(Number((1e6 / main).toPrecision(2)))
    return `By this model a single node's main thread is full at about ${cores} cores, with ${commits} commits a second.`
  },
}
