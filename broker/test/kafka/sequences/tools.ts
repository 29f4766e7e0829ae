/** The smaller requests of tools: elections, reassignments, quotas, and pages of partitions. */
import type { Run } from '../run.ts'
import { createTopic, several, TIMEOUT_MS, takeSteps } from './common.ts'

export async function tools(run: Run): Promise<void> {
  const { dice } = run
  const names = [run.name('missing'), run.name('no name')]
  for (const [suffix, partitions] of Object.entries({ a: 3, B: 1, c: 5 })) {
    names.push((await createTopic(run, suffix, partitions)).name)
  }
  const somePartitions = () =>
    several(dice, names).map(name => {
      const partitions = several(dice, [0, 0, 1, 4, -1])
      return { name, topic: name, partitions, partitionIndexes: partitions }
    })
  const orAll = () => (dice.chance(25) ? null : somePartitions())

  const elect = (): Promise<unknown> =>
    run.ask('ElectLeaders', {
      electionType: dice.pick([0, 0, 1, 1, 2, -1]),
      topicPartitions: orAll(),
      timeoutMs: TIMEOUT_MS,
    })
  const reassign = (): Promise<unknown> => {
    const topics = [...new Set(several(dice, names))].map(name => ({
      name,
      partitions: [...new Set(several(dice, [0, 0, 1, 4, -1]))].map(partitionIndex => ({
        partitionIndex,
        replicas: dice.pick([[1], [1], [1], [], [2], [1, 2], [1, 1], [-1], null]),
      })),
    }))
    const request = { topics, timeoutMs: TIMEOUT_MS, allowReplicationFactorChange: dice.chance(50) }
    return run.ask('AlterPartitionReassignments', request)
  }
  const describeQuotas = (): Promise<unknown> => {
    const components = Array.from({ length: dice.below(3) }, () => {
      const matchType = dice.pick([0, 0, 1, 1, 2, 2, 3])
      return {
        entityType: dice.pick(['user', 'user', 'client-id', 'client-id', 'ip', 'group', '']),
        matchType,
        match: (matchType === 0) === dice.chance(90) ? 'name' : null,
      }
    })
    return run.ask('DescribeClientQuotas', { components, strict: dice.chance(50) })
  }
  /** Follows the cursors to the last page. All topics are read only from the run's first one on. */
  const readPages = async (): Promise<void> => {
    const wanted = dice.chance(30) ? [] : [...several(dice, names, 6), names[2]]
    const request = {
      topics: wanted.map(name => ({ name })),
      responsePartitionLimit: dice.pick([-1, 0, 1, 2, 3, 4, 2000]),
    }
    const start = wanted.length === 0 ? { topicName: run.name(''), partitionIndex: 0 } : null
    const odd = { topicName: dice.pick(names), partitionIndex: dice.pick([-1, 0, 2, 3, 9]) }
    let cursor = dice.chance(35) ? odd : start
    do {
      const page = await run.ask('DescribeTopicPartitions', { ...request, cursor })
      cursor = page?.nextCursor ?? null
    } while (cursor !== null)
  }
  await takeSteps(run, 50, [
    [3, elect],
    [3, reassign],
    [1, () => run.ask('ListPartitionReassignments', { topics: orAll(), timeoutMs: TIMEOUT_MS })],
    [4, describeQuotas],
    [4, readPages],
  ])
}
