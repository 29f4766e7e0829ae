/**
 * A strict reader of the text format of Prometheus (version 0.0.4). It refuses what a scraper may
 * let pass: a metric without help or type, or named twice; a series that comes twice; a histogram
 * that does not add up.
 */
import assert from 'node:assert/strict'

export interface Series {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

export interface Metric {
  readonly name: string
  readonly type: string
  readonly help: string
  readonly series: Series[]
}

const NAME = '[a-zA-Z_][a-zA-Z0-9_]*'
const HELP = new RegExp(`^# HELP (${NAME}) (\\S.*)$`)
const TYPE = new RegExp(`^# TYPE (${NAME}) (counter|gauge|histogram)$`)
const SERIES = new RegExp(`^(${NAME})(?:\\{(.+)\\})? (\\+Inf|-?\\d+(?:\\.\\d+)?(?:e[+-]\\d+)?)$`)
const LABEL = new RegExp(`(${NAME})="((?:[^"\\\\]|\\\\["\\\\n])*)"(?:,(?=.)|$)`, 'y')

/** By name. */
export function readPrometheusText(text: string): Map<string, Metric> {
  assert.ok(text.endsWith('\n'), 'the last line has no end')
  const metrics = new Map<string, Metric>()
  const seen = new Set<string>()
  let helped: { name: string; text: string } | undefined
  let metric: Metric | undefined
  for (const line of text.split('\n')) {
    if (line === '') continue
    const [, named, help] = HELP.exec(line) ?? []
    const [, typed, type] = TYPE.exec(line) ?? []
    if (help !== undefined) {
      helped = { name: named, text: help }
      metric = undefined
    } else if (typed !== undefined) {
      assert.ok(typed === helped?.name, `${line}: there is no help before it`)
      assert.ok(!metrics.has(typed), `${typed} comes twice`)
      metric = { name: typed, type, help: helped.text, series: [] }
      metrics.set(typed, metric)
    } else {
      assert.ok(metric, `${line}: there is no type before it`)
      const series = seriesOf(line)
      const key = JSON.stringify([series.name, Object.entries(series.labels).sort()])
      assert.ok(!seen.has(key), `${line}: it comes twice`)
      seen.add(key)
      metric.series.push(series)
    }
  }
  for (const metric of metrics.values()) check(metric)
  return metrics
}

function seriesOf(line: string): Series {
  const match = SERIES.exec(line)
  assert.ok(match, `cannot be read: ${line}`)
  const [, name, list = '', value] = match
  const labels: Record<string, string> = {}
  for (LABEL.lastIndex = 0; LABEL.lastIndex < list.length; ) {
    const label = LABEL.exec(list)
    assert.ok(label, `wrong labels: ${line}`)
    assert.ok(!Object.hasOwn(labels, label[1]), `a label comes twice: ${line}`)
    labels[label[1]] = label[2]
  }
  return { name, labels, value: value === '+Inf' ? Infinity : Number(value) }
}

function check({ name, type, series }: Metric): void {
  const labelNames = new Set(series.map(({ labels }) => namesOf(labels)))
  assert.ok(labelNames.size <= 1, `${name} has several sets of labels`)
  if (type === 'histogram') {
    checkHistogram(name, series)
    return
  }
  assert.ok(series.every(one => one.name === name))
  assert.equal(name.endsWith('_total'), type === 'counter', name)
  if (type === 'counter') assert.ok(series.every(({ value }) => value >= 0))
}

/** The names of the labels but `le`, in order. */
export function namesOf(labels: Series['labels']): string {
  const names = Object.keys(labels).filter(label => label !== 'le')
  return names.sort().join(', ')
}

function checkHistogram(name: string, series: readonly Series[]): void {
  const groups = new Map<string, Series[]>()
  for (const one of series) {
    const { le: _, ...labels } = one.labels
    const group = JSON.stringify(labels)
    groups.set(group, [...(groups.get(group) ?? []), one])
  }
  for (const [group, members] of groups) {
    const where = `${name}${group}`
    const buckets = members.filter(member => member.name === `${name}_bucket`)
    const bounds = buckets.map(({ labels }) =>
      labels.le === '+Inf' ? Infinity : Number(labels.le),
    )
    const counts = buckets.map(({ value }) => value)
    const ascending = (numbers: number[]): number[] => numbers.toSorted((a, b) => a - b)
    assert.deepEqual(bounds, ascending(bounds), where)
    assert.deepEqual(counts, ascending(counts), where)
    assert.equal(bounds.at(-1), Infinity, where)
    const rest = members.filter(member => !buckets.includes(member))
    assert.deepEqual(
      rest.map(member => member.name),
      [`${name}_sum`, `${name}_count`],
    )
    assert.equal(rest[1].value, counts.at(-1), where)
  }
}
