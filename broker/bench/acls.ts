/**
 * The workload `acls`: what a thousand ACLs cost a producer whose requests are the smallest.
 *
 * Two brokers in memory take turns. Half of the ACLs are the producer's own, and half are prefixes.
 * The ratio is that of the summed times.
 */
import assert from 'node:assert/strict'
import { Answers } from '../../bench/answers.ts'
import type { Round } from '../../bench/measure.ts'
import { ANONYMOUS } from '../src/network/identity.ts'
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../src/security/acls/codes.ts'
import { countMessages, withClient } from '../test/support/wire-client.ts'
import { SINGLE } from './load.ts'
import { ownGenerator } from './own-generator.ts'
import { ownBroker, type Running } from './subjects.ts'
import type { BenchContext, Variant } from './workloads.ts'

const ACLS = 1000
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

/** The two brokers take short turns, so that the drift of the machine meets both alike. */
export function acls(context: BenchContext): Variant[] {
  const [turns, messages] = context.isSmall ? [1, 20] : [8, 3000]
  const turnMs = async ({ address }: Running, count = messages): Promise<number> => {
    const load = { ...SINGLE, address, topic: TOPIC, partitions: 1, messages: count }
    return (await ownGenerator.produce(load)).elapsedMs
  }
  const measure = async (brokers: readonly Running[]): Promise<Round> => {
    for (const broker of brokers) await broker.newTopic(TOPIC, 1)
    await createAcls(brokers[1].address)
    for (const broker of brokers) await turnMs(broker, 3 * messages)
    const sumsMs = [0, 0]
    for (let turn = 0; turn < turns; turn++) {
      for (const i of turn % 2 === 0 ? [0, 1] : [1, 0]) sumsMs[i] += await turnMs(brokers[i])
    }
    const answers = new Answers()
    for (const { address } of brokers) {
      answers.expect(await countMessages(address, TOPIC), (3 + turns) * messages)
    }
    const details = { 'of the rate without ACLs (must: 0.97)': sumsMs[0] / sumsMs[1] }
    return { operations: turns * messages, elapsedMs: sumsMs[1], answers, details }
  }
  const run = async (): Promise<Round> => {
    const brokers: Running[] = []
    try {
      // The cluster has no ACL, so the producer may create those of the topics.
      for (const more of [{}, { acls: { allowIfNoAcls: true } }]) {
        brokers.push(await ownBroker(context, 'memory', { bucket: 'memory', ...more }).open())
      }
      return await measure(brokers)
    } finally {
      for (const broker of brokers) await broker.close(false)
    }
  }
  return [{ variant: `requests of 1 message, ${ACLS} ACLs, memory`, unit: 'messages', run }]
}
