/** Checks the alerts and dashboards of deploy/ against the series that a process really has. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { ROOT } from '../main/cli/shell.ts'
import type { Series } from './prometheus-text.ts'

interface Alert {
  readonly alert: string
  readonly expr: string
  readonly for?: string
  readonly labels: { readonly severity: string }
  readonly annotations: { readonly description: string }
}

export class Monitoring {
  readonly alertsFile: string
  readonly alerts: readonly Alert[]
  readonly #panelQueries: readonly string[]

  /** Takes the names of two files in deploy/. */
  constructor(alerts: string, dashboard: string) {
    this.alertsFile = join(ROOT, 'deploy', alerts)
    this.alerts = parse(readFileSync(this.alertsFile, 'utf8')).groups[0].rules
    const panels: { targets: { expr: string }[] }[] = JSON.parse(
      readFileSync(join(ROOT, 'deploy', dashboard), 'utf8'),
    ).panels
    this.#panelQueries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr))
  }

  /** The queries of the dashboard as a file of rules, which promtool can check. */
  panelRules(): string {
    const rules = this.#panelQueries.map((expr, i) => ({
      record: `p${i}`,
      expr: expr.replaceAll('$__rate_interval', '1m'),
    }))
    return JSON.stringify({ groups: [{ name: 'panels', rules }] })
  }

  /**
   * Fails for a query with a metric, a label or a value that no series has.
   * @param rare further values, by their label
   */
  expectKnown(all: readonly Series[], rare: Record<string, readonly string[]>): void {
    for (const query of [...this.alerts.map(({ expr }) => expr), ...this.#panelQueries]) {
      const labels = new Set(['job', 'instance'])
      for (const [, name, matchers = ''] of query.matchAll(/(waymark_\w+)(\{.*?\})?/g)) {
        const series = all.filter(one => one.name === name)
        assert.ok(series.length > 0, `there is no ${name}`)
        for (const label of Object.keys(series[0].labels)) labels.add(label)
        for (const [, label, values] of matchers.matchAll(/(\w+)[=!][=~]?"([^$"]+)"/g)) {
          const known = [...series.map(one => one.labels[label]), ...(rare[label] ?? [])]
          for (const value of values.split('|'))
            assert.ok(known.includes(value), `${query}: ${value}`)
        }
      }
      for (const [, list] of query.matchAll(/\b(?:by|on) \((.*?)\)/g)) {
        for (const label of list.split(', ')) assert.ok(labels.has(label), `${query}: ${label}`)
      }
    }
  }
}
