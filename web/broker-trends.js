/**
 * The charts of a broker's page. The broker counts only while a page is open, so the browser keeps
 * the figures that it was shown. broker-parts.js stands before this script.
 */
// biome-ignore-all lint/correctness/noUnusedVariables: the later scripts of the page use them
const TREND_SECONDS = 900
/** No line crosses a longer time without figures. */
const GAP_SECONDS = 30
/** Topics and groups whose figures are kept after their view was left. */
const SUBJECTS_MAX = 20

/** `lines` has the field of each line, by its name. */
const RECORDS_CHART = {
  title: 'Records per second',
  unit: 'count',
  lines: { written: 'recordsIn' },
}
const BYTES_CHART = {
  title: 'Bytes per second',
  unit: 'bytes',
  lines: { in: 'bytesIn', out: 'bytesOut' },
}
const LAG_CHART = { title: 'Lag over time', unit: 'count', lines: { records: 'lag' } }

/** Samples by subject. The subject that was noted last comes last. */
const trends = new Map()
let drawn = { subject: undefined, plots: [] }

function noteTrend(subject, { recordsIn, bytesIn, bytesOut, lag }) {
  const seconds = Date.now() / 1000
  const isKept = sample => sample.seconds < seconds && seconds - sample.seconds < TREND_SECONDS
  const samples = (trends.get(subject) ?? []).filter(isKept)
  const last = samples.at(-1)?.seconds ?? seconds
  if (seconds - last > GAP_SECONDS) samples.push({ seconds: last + 1 })
  trends.delete(subject)
  trends.set(subject, [...samples, { seconds, recordsIn, bytesIn, bytesOut, lag }])
  if (trends.size > SUBJECTS_MAX) trends.delete(trends.keys().next().value)
}

/** Draws the samples of a subject, or nothing. */
function showTrend({ subject, charts = [] } = {}) {
  if (drawn.subject !== subject) {
    for (const plot of drawn.plots) plot.destroy()
    byId('charts').replaceChildren()
    const plotOf = chart => timeChart(byId('charts'), { ...chart, names: Object.keys(chart.lines) })
    drawn = { subject, plots: charts.map(plotOf) }
  }
  const column = field => (trends.get(subject) ?? []).map(sample => sample[field] ?? null)
  for (const [i, { lines }] of charts.entries()) {
    drawn.plots[i].setData(['seconds', ...Object.values(lines)].map(column))
  }
}

/** Among the elements of a view, this marks the place of its charts. */
class Trend {
  constructor(subject, charts) {
    this.subject = subject
    this.charts = charts
  }
}
