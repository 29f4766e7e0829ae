/** The results of `waymark bench` and `waymark tune` in words, and as a page with the curves. */
import { type Chart, chart, escaped, reportPage, table, tiles } from '../../admin/pages.ts'
import { bytesText, countText, durationText, plural } from '../../base/units.ts'
import { isClearlyFaster, type Point, rateLimit, type Sweep, valueText } from './sweep.ts'
import type { TrialResult } from './trial.ts'

const BUSY = 'The machine was busy: trials waited for cores that other programs had.'
const SHORT =
  'The trial did not fill its memtables. So its memory is estimated, and its rate has the cost ' +
  'of flushes but not of all compactions: raise --time.'
const LINE_COLUMNS = 100
const RATES = { median: 'callsPerSecond', slowest: 'slowest', 'fastest round': 'fastest' } as const

export function settingsText({ threads, settings }: TrialResult): string {
  const fields = Object.entries({ threads, ...settings })
  const lines = ['Settings:']
  for (const [i, [name, value]] of fields.entries()) {
    const text = ` ${name} ${valueText(name, value)}${i < fields.length - 1 ? ',' : '.'}`
    if (`${lines.at(-1)}${text}`.length > LINE_COLUMNS) lines.push(' ')
    lines[lines.length - 1] += text
  }
  return lines.join('\n')
}

export function warnings(result: TrialResult, others: readonly TrialResult[] = []): string {
  const wasBusy = [result, ...others].some(one => one.wasBusy)
  return [wasBusy && BUSY, result.isShort && SHORT].filter(Boolean).join('\n')
}

export function sweepWarnings({ after, curves, scaling }: Sweep): string {
  return warnings(after, [...curves.flatMap(({ points }) => points), ...scaling])
}

/** The swept settings as lines of a config file; empty if noise allows no advice. */
export function configLines({ curves, before, after }: Sweep): string {
  if (after === before && before.noise) return ''
  const lines = curves.map(({ name, chosen }) => {
    if (name === 'threads') return `# calling threads of your program: ${chosen || 'the main one'}`
    if (name === 'shards') return `shards: ${chosen} # only for a new cluster`
    return name === 'ioThreads' ? `ioThreads: { max: ${chosen} }` : `${name}: ${chosen}`
  })
  return lines.join('\n')
}

export function choices({ curves }: Sweep): { setting: string; use: string; why: string }[] {
  return curves.map(({ name, chosen, why }) => ({
    setting: name,
    use: valueText(name, chosen),
    why,
  }))
}

export function gainText({ before, after }: Sweep): string {
  if (before.noise) return before.noise
  if (after === before) return 'no other settings were clearly faster'
  if (!isClearlyFaster(after, before)) return 'no clear gain over the present settings'
  return `${(after.callsPerSecond / before.callsPerSecond).toFixed(2)} times as fast as before`
}

export function scalingText({ before, after, curves }: Sweep): string {
  const { cpuUs, mainCpuUs, threads } = after
  const most = countText(rateLimit(after, Number.POSITIVE_INFINITY))
  const cost =
    `A call takes ${durationText(cpuUs / 1000)} of CPU time, ${durationText(mainCpuUs / 1000)} ` +
    'of it on the main thread.'
  if (before.noise || after.noise) return cost
  const hasTriedThreads = threads > 0 || curves.some(({ name }) => name === 'threads')
  return (
    `${cost}\nSo the main thread allows at most ${most} calls per second, ` +
    `and more than ${plural(Math.ceil(cpuUs / mainCpuUs), 'core')} do not help this mix` +
    (hasTriedThreads ? '.' : ', unless other threads make the calls: try --threads.')
  )
}

/** @param setUp the version, the machine and the workload */
export function sweepPage(result: Sweep, setUp: string): string {
  const { after, curves, scaling } = result
  const rateNote = gainText(result) + (after.isShort ? '; without all compactions' : '')
  const figures = tiles([
    ['Calls per second', countText(after.callsPerSecond), rateNote],
    ['Memory', bytesText(after.memoryBytes), after.isShort ? 'estimated' : 'at most, in a trial'],
    ['Event-loop delay', durationText(after.loopDelayP99Ms), 'p99, at full load'],
    ['CPU time', durationText(after.cpuUs / 1000), 'per call, on all threads'],
  ])
  const rateCharts = curves.map(({ name, points, chosen }) =>
    chartOf(`${name}: use ${valueText(name, chosen)}`, name, 'count', points, RATES),
  )
  const byCores = { measured: 'callsPerSecond', 'predicted from one core': 'predicted' } as const
  if (scaling.length > 0) rateCharts.push(chartOf('cores', 'cores', 'count', scaling, byCores))
  const memoryCharts = curves.map(({ name, points }) =>
    chartOf(name, name, 'bytes', points, { 'under a long load': 'memoryBytes' }),
  )
  const lines = configLines(result)
  const body = `${figures}<p><strong>${escaped(sweepWarnings(result))}</strong></p>
<h2>Settings to use</h2><div class="stack">
${table(['Setting', 'Use', 'Why'], choices(result).map(Object.values))}
${lines && `<pre class="card">${escaped(lines)}</pre>`}<p>${escaped(settingsText(after))}</p></div>
<h2>Calls per second</h2><p>${escaped(scalingText(result))}</p>
<div class="charts">${rateCharts.join('')}</div>
<h2>Memory of the process</h2><div class="charts">${memoryCharts.join('')}</div>`
  return reportPage('Waymark tune', setUp, body)
}

/** @param fields for each line of the chart, the field of a point */
function chartOf<P extends Point>(
  title: string,
  name: string,
  unit: Chart['unit'],
  points: readonly P[],
  fields: Record<string, keyof P>,
): string {
  const x = points.map(({ value }) => valueText(name, value))
  const lines = Object.entries(fields).map(([line, key]) => [line, points.map(one => one[key])])
  return chart({ title, unit, x, lines: Object.fromEntries(lines) })
}
