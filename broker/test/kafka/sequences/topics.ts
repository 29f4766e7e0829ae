/** Topics are created, grown, described and deleted, by name and by id. */
import { NO_UUID } from '../../../src/protocol/schema.ts'
import type { Run } from '../run.ts'
import { type NewTopic, newTopic, several, TIMEOUT_MS, takeSteps, UNKNOWN_ID } from './common.ts'

const BAD_NAMES = ['', '.', '..', 'a b', 'ü', 'n'.repeat(250)]

/** Faults that both brokers look for only in a topic whose name is free. */
const ASSIGNMENTS: readonly NewTopic[] = [
  assigned([1], [1]),
  assigned([2]),
  assigned([]),
  assigned([1, 1]),
  { ...assigned([1]), numPartitions: 1 },
  { ...assigned([1]), replicationFactor: 1 },
  { ...assigned(), assignments: [{ partitionIndex: 1, brokerIds: [1] }] },
  {
    ...assigned(),
    assignments: [0, 0].map(partitionIndex => ({ partitionIndex, brokerIds: [1] })),
  },
  { configs: [{ name: 'retention.ms', value: null }] },
]
const SETTINGS: readonly NewTopic[] = [
  { numPartitions: -1, replicationFactor: -1 },
  { numPartitions: 0 },
  { numPartitions: -2 },
  { replicationFactor: 0 },
  { replicationFactor: -2 },
  { configs: [{ name: 'retention.ms', value: '86400000' }] },
  { configs: [{ name: 'cleanup.policy', value: ' compact, delete' }] },
  { configs: [{ name: 'retention.ms', value: 'long' }] },
  { configs: [{ name: 'no.such.config', value: '1' }] },
]

function assigned(...partitions: number[][]): NewTopic {
  const assignments = partitions.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds }))
  return { numPartitions: -1, replicationFactor: -1, assignments }
}

export async function topics(run: Run): Promise<void> {
  const { dice } = run
  const names = ['a', 'b', 'c.d', 'E_f'].map(name => run.name(name))
  /** Also those of topics that are deleted. */
  const ids = [UNKNOWN_ID]
  let fresh = 0
  const anyName = (): string => dice.pick(dice.chance(88) ? names : BAD_NAMES)
  /** May have a name twice. */
  const someNames = (): string[] => Array.from({ length: dice.pick([1, 1, 2, 3]) }, anyName)

  const drawTopic = (name: string): NewTopic => {
    const topic = newTopic(name, dice.whole(1, 2))
    if (dice.chance(25))
      return { ...topic, ...dice.pick(ASSIGNMENTS), name: run.name(`${fresh++}`) }
    return dice.chance(50) ? topic : { ...topic, ...dice.pick(SETTINGS) }
  }
  const create = (): Promise<unknown> =>
    run.ask('CreateTopics', {
      topics: someNames().map(drawTopic),
      timeoutMs: TIMEOUT_MS,
      validateOnly: dice.chance(30),
    })
  const grow = (): Promise<unknown> => {
    const brokers = [null, null, null, [[1]], [[1], [1]], [[2]], [[]], []]
    const wanted = someNames().map(name => ({
      name,
      count: dice.whole(-1, 4),
      assignments: dice.pick(brokers)?.map(brokerIds => ({ brokerIds })) ?? null,
    }))
    const validateOnly = dice.chance(30)
    return run.ask('CreatePartitions', { topics: wanted, timeoutMs: TIMEOUT_MS, validateOnly })
  }
  const deleteByName = (): Promise<unknown> => {
    const topicNames = someNames()
    const wanted = topicNames.map(name => ({ name }))
    return run.ask('DeleteTopics', { topicNames, topics: wanted, timeoutMs: TIMEOUT_MS })
  }
  const deleteById = (): Promise<unknown> => {
    const topicId = dice.pick([NO_UUID, ...ids.slice(-3)])
    const item = { name: dice.chance(20) ? anyName() : null, topicId }
    const wanted = item.name === null && topicId !== NO_UUID && dice.chance(20) ? [item] : []
    const request = { topics: [item, ...wanted], timeoutMs: TIMEOUT_MS }
    return run.ask('DeleteTopics', request, { from: 6 })
  }
  const rights = (): object => ({
    includeClusterAuthorizedOperations: dice.chance(50),
    includeTopicAuthorizedOperations: dice.chance(50),
  })
  const describeAll = async (): Promise<void> => {
    const answer = await run.ask('Metadata', { topics: null, ...rights() })
    const own = answer?.topics.filter(({ name }) => names.includes(name ?? '')) ?? []
    const known = own.map(({ topicId }) => topicId).filter(id => id !== NO_UUID)
    ids.push(...known.sort().filter(id => !ids.includes(id)))
  }
  const describeByName = (): Promise<unknown> => {
    const wanted = dice.chance(10) ? [] : someNames().map(name => ({ name }))
    // Only a name that can be no topic is asked for with the right to create it.
    const allowAutoTopicCreation = wanted.every(({ name }) => BAD_NAMES.includes(name))
    const request = { topics: wanted, allowAutoTopicCreation, ...rights() }
    return run.ask('Metadata', request, { from: allowAutoTopicCreation ? 0 : 4 })
  }
  const describeById = (): Promise<unknown> => {
    const wanted = several(dice, ids).map(topicId => ({ topicId, name: dice.pick([null, '']) }))
    return run.ask('Metadata', { topics: wanted, ...rights() }, { from: 12 })
  }
  await takeSteps(run, 90, [
    [6, create],
    [3, grow],
    [2, deleteByName],
    [1, deleteById],
    [4, describeAll],
    [3, describeByName],
    [1, describeById],
  ])
}
