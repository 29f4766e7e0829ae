/** The sequences of the differential test. A new API needs a step in one of them, or a new one. */
import type { Sequence } from '../run.ts'
import { cluster } from './cluster.ts'
import { brokerConfigs, configValues, topicConfigs } from './configs.ts'
import { groupTimers, groupVotes } from './group-scenes.ts'
import { groups } from './groups.ts'
import { offsets } from './offsets.ts'
import { records, waitingFetch } from './records.ts'
import { topics } from './topics.ts'

export const SEQUENCES: Readonly<Record<string, Sequence>> = {
  cluster,
  topics,
  'topic configs': topicConfigs,
  'config values': configValues,
  'broker configs': brokerConfigs,
  records,
  'a waiting fetch': waitingFetch,
  offsets,
  groups,
  'timers of groups': groupTimers,
  'votes of groups': groupVotes,
}
