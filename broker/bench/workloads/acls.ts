/**
 * The workload `acls`: what a thousand ACLs cost a producer whose requests are the smallest.
 *
 * Two brokers in memory take turns. Half of the ACLs are the producer's own, and half are prefixes.
 * The ratio is that of the summed times.
 */

import assert from 'node:assert/strict'
import type { Answers } from '../../../bench/harness/answers.ts'
import { inTurns } from '../../../bench/harness/in-turns.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { sum } from '../../../bench/harness/statistics.ts'
import { atLeast } from '../../../bench/harness/targets.ts'
import { ANONYMOUS } from '../../src/network/identity.ts'
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../src/security/acls/codes.ts'
import { countMessages, createTopic, withClient } from '../../test/support/wire-client.ts'
import { BrokerProcess } from '../brokers/broker-process.ts'
import { SINGLE } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import type { BenchContext, Variant } from '../context.ts'

const ACLS = 1000
const SHARE = 'of the rate without ACLs'
const TOPIC = 'measured'

/** Half of them are the producer's own, and half are prefixes. The first lets it write. */
async function createAcls(address: string): Promise<void> {
  const creations = Array.from({ length: ACLS }, (_, i) => ({
    resourceType: RESOURCE.TOPIC,
    resourceName: i === 0 ? TOPIC : `team-${i}.${'x'.repeat(i % 20)}`,
    resourcePatternType: i % 4 < 2 ? PATTERN.PREFIXED : PATTERN.LITERAL,
    ...{ principal: i % 2 === 0 ? ANONYMOUS : `User:${i}`, host: '*' },
    ...{ operation: OPERATION.WRITE, permissionType: PERMISSION.ALLOW },
  }))
  const { results } = await withClient(address, one => one.call('CreateAcls', 3, { creations }))
  assert.ok(results.every(({ errorCode }) => errorCode === 0))
}

export function acls(context: BenchContext): Variant[] {
  const [turns, messages] = context.isSmall ? [1, 20] : [8, 3000]
  const turnMs = async ({ address }: BrokerProcess, count = messages): Promise<number> => {
    const load = { ...SINGLE, address, topic: TOPIC, partitions: 1, messages: count }
    return (await ownGenerator.produce(load)).elapsedMs
  }
  const run = async (answers: Answers): Promise<Round> => {
    await using open = await BrokerProcess.start(context, { bucket: 'memory' })
    // The cluster has no ACL, so the producer may create those of the topics.
    const acls = { allowIfNoAcls: true }
    await using guarded = await BrokerProcess.start(context, { bucket: 'memory', acls })
    for (const { address } of [open, guarded]) await createTopic(address, TOPIC, 1)
    await createAcls(guarded.address)
    for (const broker of [open, guarded]) await turnMs(broker, 2 * messages)
    const times = await inTurns(turns, [() => turnMs(open), () => turnMs(guarded)])
    for (const { address } of [open, guarded]) {
      answers.expect(await countMessages(address, TOPIC), (3 + turns) * messages)
    }
    const [openMs, elapsedMs] = times.map(sum)
    return { operations: turns * messages, elapsedMs, details: { [SHARE]: openMs / elapsedMs } }
  }
  const variant = `requests of 1 message, ${ACLS} ACLs, memory`
  return [{ variant, unit: 'messages', targets: [atLeast(SHARE, 0.97)], run }]
}
