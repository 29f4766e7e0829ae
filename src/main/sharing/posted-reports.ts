/** The owner's copies of the reports of one attached thread (attached/attached-host.ts). */
import type { Host, MetricFamily } from '../base/host.ts'
import type { Logger } from '../base/logger.ts'
import type { Traffic } from '../base/traffic-types.ts'

export interface Report {
  readonly traffic: Traffic
  readonly ownMetrics: MetricFamily[]
  /** It is absent unless the owner has asked for it. */
  readonly nodeMetrics?: MetricFamily[]
}

export interface ReportCalls {
  log(level: keyof Logger, details: object, message: string): void
  /** @returns whether a scrape has used the node's metrics, so that the owner needs new ones */
  report(reporter: number, report: Report): boolean
  removeReporter(reporter: number): void
}

interface Posted {
  report: Report
  wasScraped: boolean
  readonly remove: () => void
}

export class PostedReports {
  readonly #host: Host
  readonly #posted = new Map<number, Posted>()

  constructor(host: Host) {
    this.#host = host
  }

  readonly calls: ReportCalls = {
    log: (level, details, message) => this.#host.logger[level](details, message),
    report: (reporter, report) => {
      const posted = this.#posted.get(reporter) ?? this.#add(reporter, report)
      const { wasScraped } = posted
      posted.report = { ...posted.report, ...report }
      posted.wasScraped = false
      return wasScraped
    },
    removeReporter: reporter => {
      this.#posted.get(reporter)?.remove()
      this.#posted.delete(reporter)
    },
  }

  close(): void {
    for (const reporter of this.#posted.keys()) this.calls.removeReporter(reporter)
  }

  #add(reporter: number, report: Report): Posted {
    const remove = this.#host.add({
      traffic: () => posted.report.traffic,
      ownMetrics: () => posted.report.ownMetrics,
      nodeMetrics() {
        posted.wasScraped = true
        return Promise.resolve(posted.report.nodeMetrics ?? [])
      },
    })
    const posted: Posted = { report, wasScraped: false, remove }
    this.#posted.set(reporter, posted)
    return posted
  }
}
