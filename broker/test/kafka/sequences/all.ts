/** The sequences of the differential test. A new API needs a step in one of them, or a new one. */
import type { Sequence } from '../run.ts'
import { rules } from './acls.ts'
import { cluster } from './cluster.ts'
import { brokerConfigs, configValues, topicConfigs } from './configs.ts'
import { consumerGroups, protocolChange } from './consumer-groups.ts'
import { sendingFrames } from './frames.ts'
import { groupTimers, groupVotes } from './group-scenes.ts'
import { groups } from './groups.ts'
import { logins, users } from './logins.ts'
import { offsets } from './offsets.ts'
import { quotas, throttles } from './quotas.ts'
import { records, waitingFetch } from './records.ts'
import { rights } from './rights.ts'
import { sessions } from './sessions.ts'
import { tools } from './tools.ts'
import { topics } from './topics.ts'
import { transactions } from './transactions.ts'

export const SEQUENCES: Readonly<Record<string, Sequence>> = {
  cluster,
  topics,
  'topic configs': topicConfigs,
  'config values': configValues,
  'broker configs': brokerConfigs,
  records,
  'hand-made frames': sendingFrames(({ differs }) => !differs),
  'a waiting fetch': waitingFetch,
  'fetch sessions': sessions,
  offsets,
  groups,
  'timers of groups': groupTimers,
  'votes of groups': groupVotes,
  'consumer groups': consumerGroups,
  'a change of the group protocol': protocolChange,
  transactions: transactions(false),
  'transactions of KIP-890': transactions(true),
  users,
  logins,
  rules,
  rights,
  tools,
  quotas,
  'throttle times of quotas': throttles,
}
