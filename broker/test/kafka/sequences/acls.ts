/** Rules are created, described and deleted, with every kind of filter. */
import type { Run } from '../run.ts'
import { takeSteps } from './common.ts'

export const ON = { ANY: 1, TOPIC: 2, GROUP: 3, CLUSTER: 4, TRANSACTIONAL_ID: 5 } as const
export const PATTERN = { ANY: 1, MATCH: 2, LITERAL: 3, PREFIXED: 4 } as const
export const PERMISSION = { ANY: 1, DENY: 2, ALLOW: 3 } as const
export const OPERATION = {
  ...{ ANY: 1, ALL: 2, READ: 3, WRITE: 4, CREATE: 5, DELETE: 6, ALTER: 7, DESCRIBE: 8 },
  ...{ DESCRIBE_CONFIGS: 10, ALTER_CONFIGS: 11, IDEMPOTENT_WRITE: 12 },
} as const
export const CLUSTER = 'kafka-cluster'

/** Matches all rules. */
export const ANY_RULE = {
  resourceTypeFilter: ON.ANY,
  resourceNameFilter: null,
  patternTypeFilter: PATTERN.ANY,
  principalFilter: null,
  hostFilter: null,
  operation: OPERATION.ANY,
  permissionType: PERMISSION.ANY,
}

export function ruleOn(resourceType: number, resourceName: string, operation: number) {
  return {
    ...{ resourceType, resourceName, resourcePatternType: PATTERN.LITERAL as number },
    ...{ principal: 'User:alice', host: '*', operation },
    permissionType: PERMISSION.ALLOW as number,
  }
}

export async function rules(run: Run): Promise<void> {
  const { dice } = run
  const names = ['*', 'a', 'ab', 'abc', 'b']
  const principals = ['User:alice', 'User:bob', 'User:*']
  const hosts = ['*', '127.0.0.1']
  const types = [ON.TOPIC, ON.TOPIC, ON.GROUP, ON.TRANSACTIONAL_ID]
  const operations = [OPERATION.ALL, OPERATION.READ, OPERATION.DESCRIBE]
  const permissions = [PERMISSION.ALLOW, PERMISSION.DENY]
  const faults = [
    { resourceName: '' },
    { resourceType: ON.CLUSTER, resourceName: 'other' },
    { resourceType: ON.CLUSTER, resourceName: CLUSTER },
    { principal: 'alice' },
  ]
  const anyRule = () => ({
    ...ruleOn(dice.pick(types), dice.pick(names), dice.pick(operations)),
    resourcePatternType: dice.pick([PATTERN.LITERAL, PATTERN.PREFIXED]),
    principal: dice.pick(principals),
    host: dice.pick(hosts),
    permissionType: dice.pick(permissions),
    ...(dice.chance(15) && dice.pick(faults)),
  })
  const anyFilter = () => {
    const parts = [
      { resourceTypeFilter: dice.pick(types) },
      { resourceNameFilter: dice.pick(names) },
      { principalFilter: dice.pick(principals) },
      { hostFilter: dice.pick(hosts) },
      { operation: dice.pick(operations) },
      { permissionType: dice.pick(permissions) },
    ]
    const patternTypeFilter = dice.pick(Object.values(PATTERN))
    const chosen = parts.filter(() => dice.chance(30))
    return Object.assign({ ...ANY_RULE, patternTypeFilter }, ...chosen)
  }
  const some = <T>(countMax: number, itemOf: () => T): T[] =>
    Array.from({ length: dice.whole(1, countMax) }, itemOf)
  await takeSteps(run, 50, [
    [4, () => run.ask('CreateAcls', { creations: some(5, anyRule) })],
    [5, () => run.ask('DescribeAcls', anyFilter())],
    [2, () => run.ask('DeleteAcls', { filters: some(2, anyFilter) })],
  ])
  await run.ask('DeleteAcls', { filters: [ANY_RULE] })
}
