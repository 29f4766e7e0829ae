/** Quotas are set, described and removed, and a producer is throttled. */
import { entityOf } from '../../../src/quotas/quota.ts'
import { batchBytes } from '../../batches.ts'
import { change } from '../../quotas/support.ts'
import type { Line, Run } from '../run.ts'
import { createTopic, several, TIMEOUT_MS, takeSteps } from './common.ts'
import { credentialOf, logInByScram } from './logins.ts'

/** Wire sends it. */
const CLIENT_ID = 'judge'
const KEYS = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage']
const NONE = Object.fromEntries(KEYS.map(key => [key, null]))

/** The valid values are so large that they slow nobody. */
export async function quotas(run: Run): Promise<void> {
  const { dice } = run
  const names = ['a', 'b', null, undefined]
  const valid = names.flatMap(user => names.map(id => entityOf(user, id))).slice(0, -1)
  const faulty = [
    ...[[], entityOf(''), entityOf('a', '')],
    [{ entityType: 'group', entityName: 'a' }],
    [...entityOf('a'), { entityType: 'ip', entityName: null }],
  ]
  const alter = (): Promise<unknown> => {
    const entries = several(dice, dice.chance(15) ? [...valid, ...faulty] : valid, 4).map(
      entity => {
        const values = several(dice, KEYS).map(key => [key, dice.pick([1e9, 2e12, 3e9, null])])
        const faults: Record<string, number | null>[] = [
          { unknown: 1e9 },
          { unknown: null },
          { producer_byte_rate: 1e9 + 0.5 },
        ]
        const value = dice.pick([0, -1])
        const fault = dice.chance(15) && dice.pick([...faults, { [dice.pick(KEYS)]: value }])
        return change(entity, fault || Object.fromEntries(values))
      },
    )
    return run.ask('AlterClientQuotas', { entries, validateOnly: dice.chance(15) })
  }
  const describe = (): Promise<unknown> => {
    const types = ['user', 'client-id'].filter(() => dice.chance(60))
    const components = types.map(entityType => {
      const matchType = dice.below(3)
      return { entityType, matchType, match: matchType === 0 ? dice.pick(['a', 'b']) : null }
    })
    return run.ask('DescribeClientQuotas', { components, strict: dice.chance(50) })
  }
  try {
    await takeSteps(run, 40, [
      [1, alter],
      [1, describe],
    ])
  } finally {
    await run.ask('AlterClientQuotas', { entries: valid.map(entity => change(entity, NONE)) })
  }
}

/**
 * A new user has some of the eight entities, each with another rate. The throttle time of its first
 * request tells which one holds. That request counts although the user may not write.
 */
export async function throttles(run: Run): Promise<void> {
  const { dice } = run
  const { name: topic } = await createTopic(run)
  const records = [batchBytes({ value: Buffer.alloc(dice.whole(100_000, 200_000)) })]
  const topicData = [{ name: topic, partitionData: [{ records }] }]
  const all = (user: string) =>
    [user, null, undefined]
      .flatMap(one => [CLIENT_ID, null, undefined].map(id => entityOf(one, id)))
      .slice(0, -1)
  // The last two entities have one meter for all users, so only the first run could use them.
  for (let first = 0; first < 6; first++) {
    const [line, user] = await newUser(run, `user-${first}`)
    const chosen = all(user).filter((_, i) => i === first || (i > first && dice.chance(60)))
    const entries = chosen.map(one => change(one, { producer_byte_rate: dice.whole(1000, 9000) }))
    try {
      await run.ask('AlterClientQuotas', { entries })
      await run.ask('Produce', { acks: 1, timeoutMs: TIMEOUT_MS, topicData }, { line, from: 3 })
    } finally {
      await run.ask('AlterClientQuotas', { entries: chosen.map(entity => change(entity, NONE)) })
    }
  }
}

async function newUser(run: Run, suffix: string): Promise<[Line, string]> {
  const name = run.name(suffix)
  await run.ask('AlterUserScramCredentials', { upsertions: [credentialOf(name, 1)] })
  return [await logInByScram(run, name, 1), name]
}
