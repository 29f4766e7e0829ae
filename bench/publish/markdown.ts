/** The Markdown of figures. */
import { numberText } from '../harness/report.ts'
import type { AllResults, Kept } from './results.ts'
import { RUNS, type RunName } from './runs.ts'

/** By name: the text between a page's markers. */
export type Blocks = Readonly<Record<string, (results: AllResults) => string>>
type Cell = string | number

const PEER_NAMES: Readonly<Record<string, string>> = {
  'classic-level': 'LevelDB',
  '@nxtedition/rocksdb': 'RocksDB',
}

export function table(head: readonly Cell[], rows: readonly (readonly Cell[])[]): string {
  const textOf = (cell: Cell): string => (typeof cell === 'number' ? numberText(cell) : cell)
  return [head, head.map(() => '---'), ...rows]
    .map(cells => `| ${cells.map(textOf).join(' | ')} |`)
    .join('\n')
}

export function commands(...runs: RunName[]): string {
  const lines = runs.map(run => `npm run bench -- ${RUNS[run]}`)
  return ['<!-- not run: it takes minutes -->', '```sh', ...lines, '```'].join('\n')
}

/** Two digits, for figures that vary by more than the third. */
export function rough(value: number, unit = ''): string {
  return `${numberText(Number(value.toPrecision(2)))} ${unit}`.trimEnd()
}

/** Bold where the peer is faster. Such a ratio is never rounded up to 1. */
export function ratio(value: number | undefined): string {
  if (value === undefined) throw new Error('a case has no ratio')
  return value < 1 ? `**${rough(Math.min(value, 0.99))}**` : rough(value)
}

/** The duration of a case whose round is a single operation. */
export function msOf({ median }: Kept): number {
  return 1000 / median
}

export function peerName(store: string): string {
  return PEER_NAMES[store] ?? store
}
