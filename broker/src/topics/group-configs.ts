/**
 * The configs of groups. Members of the consumer protocol cannot choose their times, so an operator
 * sets them for a group. They are rows of the registry, and stay when the group is deleted.
 */
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { type Setting, SOURCE } from './broker-configs.ts'
import { type ConfigDefinition, checkConfigs, int } from './configs.ts'
import type { ConfigsChange, TopicRegistry } from './registry.ts'
import { configsOf } from './registry-copy.ts'
import type { TableKind } from './row-table.ts'
import { brokerRow } from './rows.ts'

type Row = ReturnType<typeof brokerRow.decode>

export const GROUP_CONFIGS_TABLE: TableKind<Row> = { prefix: 'group-configs/', format: brokerRow }
/** Every broker has these rows in memory. */
const GROUPS_MAX = 10_000
/** Kafka's number for a config that a group sets. */
const GROUP_SOURCE = 8
const SESSION = 'consumer.session.timeout.ms'
const HEARTBEAT = 'consumer.heartbeat.interval.ms'

export const GROUP_CONFIGS: ReadonlyMap<string, ConfigDefinition> = new Map([
  [HEARTBEAT, int(0, 1)],
  [SESSION, int(0, 1)],
])

interface Parts {
  readonly topics: TopicRegistry
  readonly options: {
    readonly consumerHeartbeatMs: number
    readonly consumerSessionMs: number
    readonly groupSessionMs: { readonly min: number; readonly max: number }
  }
}

/** The times of a group's members, if it uses the consumer protocol. */
export function timesOf(parts: Parts, groupId: string): { sessionMs: number; heartbeatMs: number } {
  return timesIn(parts, textsOf(parts, groupId))
}

/** The value that holds, and the one that it overrules. */
export function groupSettings(parts: Parts, groupId: string, name: string): Setting[] {
  const { consumerSessionMs, consumerHeartbeatMs } = parts.options
  const value = String(name === SESSION ? consumerSessionMs : consumerHeartbeatMs)
  const inherited = { name: `group.${name}`, value, source: SOURCE.OPTIONS }
  const own = textsOf(parts, groupId).get(name)
  return own === undefined ? [inherited] : [{ name, value: own, source: GROUP_SOURCE }, inherited]
}

/** @throws KafkaError INVALID_CONFIG, POLICY_VIOLATION, REQUEST_TIMED_OUT; as `change` does */
export async function configureGroup(
  parts: Parts,
  groupId: string,
  change: ConfigsChange,
  validateOnly: boolean,
): Promise<void> {
  const table = parts.topics.table(GROUP_CONFIGS_TABLE)
  await table.change(async () => {
    const given = textsOf(parts, groupId)
    await change(given)
    const texts = checkConfigs(given, GROUP_CONFIGS)
    checkTimes(parts, texts)
    if (texts.size > 0 && table.rows.size >= GROUPS_MAX && !table.rows.has(groupId)) {
      throw new KafkaError(ERROR.POLICY_VIOLATION, `at most ${GROUPS_MAX} groups have configs`)
    }
    const row = texts.size === 0 ? undefined : { configs: configsOf(texts) }
    return validateOnly ? [] : [[groupId, row]]
  })
}

function textsOf({ topics }: Parts, groupId: string): Map<string, string> {
  const configs = topics.table(GROUP_CONFIGS_TABLE).rows.get(groupId)?.configs
  return new Map(configs?.map(({ name, value }) => [name, value]))
}

function timesIn({ options }: Parts, texts: Map<string, string>): ReturnType<typeof timesOf> {
  return {
    sessionMs: Number(texts.get(SESSION) ?? options.consumerSessionMs),
    heartbeatMs: Number(texts.get(HEARTBEAT) ?? options.consumerHeartbeatMs),
  }
}

function checkTimes(parts: Parts, texts: Map<string, string>): void {
  const { sessionMs, heartbeatMs } = timesIn(parts, texts)
  const { min, max } = parts.options.groupSessionMs
  if (texts.has(SESSION) && (sessionMs < min || sessionMs > max)) {
    const message = `${SESSION} must be ${min} to ${max}, not ${sessionMs}`
    throw new KafkaError(ERROR.INVALID_CONFIG, message)
  }
  if (heartbeatMs < sessionMs) return
  const message = `${HEARTBEAT} is ${heartbeatMs}, and ${SESSION} is only ${sessionMs}`
  throw new KafkaError(ERROR.INVALID_CONFIG, message)
}
