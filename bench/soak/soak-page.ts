/** The page of a soak: its summary, and a chart for each kind of figure over the same seconds. */

import { type Chart, chart, reportPage, table, tiles } from '../../src/main/admin/pages.ts'
import { bytesText, countText, durationText } from '../../src/main/base/units.ts'
import type { Machine } from '../harness/machine.ts'
import { machineText } from '../harness/report.ts'
import type { SoakSample } from './soak-samples.ts'
import { type SoakSummary, verdictOf } from './soak-summary.ts'

export interface SoakReport {
  setUp: Machine
  summary: SoakSummary & { loopDelayP99Ms: number; checked: number }
  samples: readonly SoakSample[]
}

const MB = 1e6

/** Title, unit, and for each line the field of a sample. Samples have their sizes in MB. */
const CHARTS: readonly [string, Chart['unit'], Record<string, keyof SoakSample>][] = [
  ['Commits per second', 'count', { commits: 'commitsPerSecond' }],
  ['Lookups per second', 'count', { lookups: 'lookupsPerSecond' }],
  ['Latency of commits', 'ms', { p50: 'commitP50Ms', p99: 'commitP99Ms' }],
  ['Latency of lookups', 'ms', { p50: 'lookupP50Ms', p99: 'lookupP99Ms' }],
  [
    'Memory',
    'bytes',
    { process: 'rssMb', memtables: 'memtableMb', 'main heap': 'heapMb', indexes: 'tableMemoryMb' },
  ],
  ['Event-loop delay', 'ms', { max: 'loopDelayMaxMs', p99: 'loopDelayP99Ms' }],
  ['Tables made per second', 'bytes', { compactions: 'compactedMb', flushes: 'flushedMb' }],
  ['Tables', 'bytes', { 'all levels': 'tablesMb' }],
  [
    'Backlog',
    'count',
    { 'tables of level 0': 'level0Tables', 'frozen memtables': 'frozenMemtables' },
  ],
  ['Throttling', 'count', { 'slowed shards': 'slowed', 'refused commits': 'refusals' }],
  ['Misses of the block cache per second', 'count', { misses: 'blockMisses' }],
  ['Speed of the machine', 'count', { 'runs of a fixed task per second': 'machineSpeed' }],
]

export function soakPage({ setUp, summary, samples }: SoakReport): string {
  const slowest = (share: number): string => `median; slowest second: ${share.toFixed(2)} of it`
  const [first, last] = [summary.rssFirstMb, summary.rssLastMb].map(mb => bytesText(mb * MB))
  const figures = tiles([
    ['Commits per second', countText(summary.commitsPerSecond), slowest(summary.slowestCommits)],
    ['Lookups per second', countText(summary.lookupsPerSecond), slowest(summary.slowestLookups)],
    ['Peak memory', bytesText(summary.rssMaxMb * MB), `${first} at first, ${last} at the end`],
    ['Event-loop delay', durationText(summary.loopDelayP99Ms), 'p99, of the main thread'],
    ['Checks of answers', countText(summary.checked), 'none failed'],
  ])
  const x = samples.map(({ seconds }) => Math.round(seconds))
  const charts = CHARTS.map(([title, unit, fields]) => {
    const scale = unit === 'bytes' ? MB : 1
    const lines = Object.entries(fields).map(([name, field]) => [
      name,
      samples.map(one => one[field] * scale),
    ])
    return chart({ title, unit, x, lines: Object.fromEntries(lines) })
  })
  const body = `${figures}<p>${verdictOf(summary)}</p>
<h2>Every second</h2><div class="halves">${charts.join('')}</div>
<h2>Set-up</h2>${table(
    ['Name', 'Value'],
    Object.entries(setUp).map(entry => entry.map(String)),
  )}`
  return reportPage('Waymark soak', machineText(setUp), body)
}
