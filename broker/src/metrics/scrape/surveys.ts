/** The lags of the groups that this broker coordinates, which only the metastore knows. */

import type { BrokerContext } from '../../requests/context.ts'
import { LABELS_MAX } from '../counts.ts'
import { Lags } from '../lag.ts'
import type { Surveyed } from '../shared-survey.ts'

/** The pairs of a group and a topic that get a series. */
const PAIRS_MAX = 10_000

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
