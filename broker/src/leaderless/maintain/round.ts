/** The state that the steps of one round of maintain() share: its topics, report and failures. */
import type { ReadOptions } from 'waymark'
import { orNothing } from '../../log/read/time-search.ts'
import type { MaintenanceReport } from '../maintenance-types.ts'
import type { LogParts, WritableStore } from '../parts.ts'

export const LOGS_AT_ONCE = 16
export const PAGE_EXTENTS_MAX = 1000
const ERRORS_MAX = 100

/** The broker's names for the same work, under which the metrics count it. */
export type Rule = 'retention' | 'gather' | 'merge' | 'repack'

export class Round {
  readonly parts: LogParts<WritableStore>
  readonly topicIds: Set<string> = new Set()
  readonly report: MaintenanceReport = {
    ...{ partitions: 0, removedRecords: 0, rewrittenExtents: 0 },
    ...{ writtenObjects: 0, writtenBytes: 0, backlogMs: 0, errors: [] },
  }
  /** The rules that have left work undone. */
  readonly behind: Set<Rule> = new Set()
  /** An outdated read does no harm, because the store checks each write. */
  readonly reading: ReadOptions
  readonly writing: { readonly overload: 'wait'; readonly signal: AbortSignal }

  constructor(parts: LogParts<WritableStore>) {
    this.parts = parts
    this.reading = { consistency: 'stale', priority: 'upkeep', signal: parts.closing }
    this.writing = { overload: 'wait', signal: parts.closing }
  }

  /** It is false after close() too. */
  leads(shard: number): boolean {
    const { store, closing } = this.parts
    return !closing.aborted && store.leaderOf(shard)?.nodeId === store.nodeId
  }

  /** Does a step while this node leads. A topic that is removed meanwhile is no failure. */
  async attempt<T>(rule: Rule, shard: number, step: () => Promise<T>): Promise<T | undefined> {
    try {
      return this.leads(shard) ? await orNothing(step()) : undefined
    } catch (error) {
      return this.onError(rule, error, { shard })
    }
  }

  /** @param fields name the subject in the log line */
  onError(rule: Rule, error: unknown, fields: object): undefined {
    const { closing, observer } = this.parts
    this.behind.add(rule)
    if (closing.aborted) return
    if (this.report.errors.length < ERRORS_MAX) this.report.errors.push(error as Error)
    observer.counts.upkeep[rule].failures++
    observer.onFailure('maintenance', error, { rule, ...fields })
  }
}
