/** The values that only the metastore knows, for the shards that this broker leads. */

import { nextTurn } from 'waymark/internal'
import { SharedResult } from '../../base/shared-result.ts'
import type { BrokerContext } from '../../requests/context.ts'
import { liveBytesOf } from '../../upkeep/live-bytes.ts'
import { LABELS_MAX } from '../counts.ts'
import { Lags } from '../lag.ts'

/** The pairs of a group and a topic that get a series. */
const PAIRS_MAX = 10_000

/** A survey of up to so many rows is made again for each scrape. */
const FEW_ROWS = 1000
/** A larger one is kept so long for each row: many times what the row has cost. */
const KEPT_MS_A_ROW = 2
/** A scrape waits so long for a survey, and then takes the one before. */
const PATIENCE_MS = 2000

interface Surveyed {
  /** The rows that were read for this result. */
  readonly rows: number
}

/** A survey that fails has no result: a missing value is better than one that never changes. */
export function sharedSurvey<T extends Surveyed>(
  read: () => Promise<T>,
  onFailure: (error: unknown) => void,
): SharedResult<T | undefined> {
  const keptMsOf = ({ rows }: Surveyed = { rows: 0 }): number =>
    rows > FEW_ROWS ? rows * KEPT_MS_A_ROW : 0
  const attempt = (): Promise<T | undefined> => read().catch(error => void onFailure(error))
  return new SharedResult<T | undefined>(attempt, keptMsOf, PATIENCE_MS)
}

export interface GroupLags extends Surveyed {
  readonly named: readonly { group: string; topic: string; lag: number }[]
  /** The sum beyond the limits on series; undefined: no limit was reached. */
  readonly other: number | undefined
}

export async function surveyGroups(broker: BrokerContext, signal: AbortSignal): Promise<GroupLags> {
  const lags = new Lags(broker)
  const named: GroupLags['named'][number][] = []
  let other: number | undefined
  let [rows, namedGroups] = [0, 0]
  for await (const { groupId: group } of lags.groups(broker.nodeId)) {
    signal.throwIfAborted()
    const partitions = await lags.ofGroup(group)
    rows += 1 + partitions.length
    const byTopic = new Map<string, number>()
    for (const { topic, lag } of partitions) byTopic.set(topic, (byTopic.get(topic) ?? 0) + lag)
    const isNamed = byTopic.size > 0 && namedGroups++ < LABELS_MAX
    for (const [topic, lag] of byTopic) {
      if (isNamed && named.length < PAIRS_MAX) named.push({ group, topic, lag })
      else other = (other ?? 0) + lag
    }
  }
  return { rows, named, other }
}

/** Each object is one of `rows`. */
export interface ObjectUse extends Surveyed {
  readonly dataBytes: number
  readonly usedBytes: number
}

export async function surveyObjects(
  { store, leadership }: BrokerContext,
  signal: AbortSignal,
): Promise<ObjectUse> {
  const use = { rows: 0, dataBytes: 0, usedBytes: 0 }
  for (const shard of leadership.shards) {
    for (let query = {}; ; ) {
      const options = { consistency: 'stale', priority: 'upkeep', signal } as const
      const page = await store.listObjects(shard, query, options)
      const live = await liveBytesOf(store, page.objects, options)
      for (const [i, { dataBytes, usedBytes }] of page.objects.entries()) {
        use.rows++
        // After a split several shards list an object, and each counts its share.
        use.dataBytes +=
          live[i] > usedBytes ? Math.round(dataBytes * (usedBytes / live[i])) : dataBytes
        use.usedBytes += usedBytes
      }
      if (page.endOfStream) break
      query = { after: page.objects[page.objects.length - 1].objectId }
      // Pages from memory come without a turn of the event loop, which clients need.
      await nextTurn()
    }
  }
  return use
}
