/** The figures of a run as one page: who is ahead where, then each workload. */
import { escaped, reportPage, table, tiles } from '../../src/main/admin/pages.ts'
import { durationText, plural } from '../../src/main/base/units.ts'
import { type Figure, WAYMARK } from './measure.ts'
import {
  buildsLegend,
  COLUMNS,
  detailTexts,
  machineText,
  medianText,
  ratioText,
  type SetUp,
  targetLine,
} from './report.ts'

export function htmlReport(setUp: SetUp, figures: readonly Figure[]): string {
  const subtitle = `${machineText(setUp)}. ${plural(setUp.rounds, 'round')}, ${setUp.date.slice(0, 10)}.`
  const workloads = new Map(figures.map(({ workload, title }) => [workload, title]))
  const sections = [...workloads.keys()].map(name =>
    section(figures.filter(one => one.workload === name)),
  )
  const body = `${contents(workloads)}
${headlines(figures)}
<p>Blue is Waymark, grey are its peers and the machine's limit; longer is more a second. A bar is the median of the rounds, and the
line is their range. × is the ratio to the best peer in the same round, or for
attached threads to the main thread. Rows are in memory
<i>as loaded</i>, and in compacted files when <i>settled</i>. ${escaped(buildsLegend(figures))}</p>
${sections.join('\n')}
<h2 id="set-up">Set-up</h2>${table(['Name', 'Value'], setUpRows(setUp))}`
  return reportPage('Waymark benchmarks', subtitle, body)
}

function setUpRows({ options, stores, missing, ...scalars }: SetUp): string[][] {
  return [
    ...Object.entries({ ...scalars, ...options }).map(([name, value]) => [name, `${value ?? ''}`]),
    ...stores.map(({ name, version, settings }) => [name, `${version}; ${settings}`]),
    ...missing.map(({ name, reason }) => [name, `NOT MEASURED: ${reason}`]),
  ]
}

/** @param workloads their titles by name */
function contents(workloads: ReadonlyMap<string, string>): string {
  const links = [...workloads].map(
    ([name, title]) => `<a href="#${escaped(name)}">${escaped(title)}</a>`,
  )
  return `<nav aria-label="Contents">${links.join('\n')}\n<a href="#set-up">Set-up</a></nav>`
}

/** A tile for every comparison, so that nobody chooses which of them are shown. */
function headlines(figures: readonly Figure[]): string {
  const best = new Map<string, Figure & { ratio: number }>()
  for (const figure of figures) {
    const { workload, store, bestPeer, ratio } = figure
    if (store !== WAYMARK || ratio === undefined || bestPeer === undefined) continue
    const comparison = `${workload} ${bestPeer}`
    if (ratio > (best.get(comparison)?.ratio ?? 0)) best.set(comparison, { ...figure, ratio })
  }
  if (best.size === 0) return ''
  const side = (id: string, title: string, isAhead: boolean): string => {
    const own = [...best.values()].filter(({ ratio }) => ratio >= 1 === isAhead)
    const cards = own.map((figure): [string, string, string] => [
      figure.title,
      ratioText(figure.ratio),
      `${figure.variant}; beside ${figure.bestPeer?.split(',')[0]}`,
    ])
    const heading = `<h2>${title}: ${own.length} of ${best.size}</h2>`
    return `<section id="${id}">${heading}${tiles(cards)}</section>`
  }
  return `${side('ahead', 'Waymark is ahead', true)}
${side('behind', 'A peer is ahead', false)}
<p>Each tile compares Waymark's fastest call for a task with the fastest call of any peer.</p>`
}

/** One card for each group of cases that are compared with the same peer. */
function section(figures: readonly Figure[]): string {
  const [{ workload, title }] = figures
  const rated = figures.filter(({ unit }) => unit !== undefined)
  const keyOf = ({ bestPeer, unit }: Figure): string | undefined => bestPeer ?? unit
  const cards = [...new Set(rated.map(keyOf))].map(key => {
    const own = rated.filter(one => keyOf(one) === key).sort((a, b) => b.median - a.median)
    const most = Math.max(...own.map(({ max }) => max))
    const units = [...new Set(own.map(({ unit }) => unit))].join(' or ')
    const bars = own.map(figure => bar(figure, most)).join('\n')
    return `<div class="card"><h3>${escaped(units)} per second</h3>${bars}</div>`
  })
  const columns = Object.entries(COLUMNS).filter(([, cellOf]) => figures.some(cellOf))
  const rows = figures.map(figure => [
    ...columns.map(([, cellOf]) => cellOf(figure)),
    [...detailTexts(figure), ...(figure.targets ?? []).map(targetLine)].join('; '),
  ])
  const details = table([...columns.map(([heading]) => heading), 'besides'], rows)
  const isOpen = rated.length === 0 || figures.some(({ build }) => build !== undefined)
  return `<h2 id="${escaped(workload)}">${escaped(title)}</h2>
<div class="stack">${cards.join('')}</div>
<details${isOpen ? ' open' : ''}><summary>Latencies and all figures of ${escaped(workload)}</summary>${details}</details>`
}

function bar(figure: Figure, most: number): string {
  const { store, build, variant, median, min, max, ratio, p99Us } = figure
  const x = (rate: number): string => `${((100 * rate) / most).toFixed(1)}%`
  const isOwn = store === WAYMARK
  const tone = (ratio ?? 0) >= 1 ? 'good' : 'warn'
  const badge = isOwn && ratio ? `<span class="badge ${tone}">${ratioText(ratio)}</span>` : ''
  const tip = p99Us === undefined ? '' : ` title="p99 ${durationText(p99Us / 1000)}"`
  return `<div class="bar${isOwn ? ' own' : ''}"${tip}>
<span><b>${escaped(build ?? store)}</b> <span class="muted">${escaped(variant)}</span></span>
<svg><rect width="${x(median)}" height="14" rx="3"/><line x1="${x(min)}" x2="${x(max)}" y1="7" y2="7"/></svg>
<span>${badge}${medianText(figure).replace(` ${figure.unit}/s`, '')}</span></div>`
}
