/** ApiVersions, DescribeCluster, FindCoordinator, InitProducerId, and bytes that are no request. */
import type { Run } from '../run.ts'
import { several, takeSteps } from './common.ts'

/** Beyond all that Kafka has. */
const TOO_NEW = 99

export async function cluster(run: Run): Promise<void> {
  const { dice } = run
  const software = (): string => dice.pick(['judge', '1.2-b', 'a', '', 'a b', '-a', 'a_b'])
  const groups = ['', run.name('a'), run.name('b'), 'ü']
  const apiVersions = (): Promise<unknown> =>
    run.ask('ApiVersions', { clientSoftwareName: software(), clientSoftwareVersion: software() })
  const describeCluster = (): Promise<unknown> =>
    run.ask('DescribeCluster', {
      includeClusterAuthorizedOperations: dice.chance(50),
      endpointType: dice.pick([1, 1, 1, 2, 0, 9]),
    })
  const findCoordinator = (): Promise<unknown> =>
    run.ask('FindCoordinator', {
      key: dice.pick(groups),
      coordinatorKeys: several(dice, groups),
      keyType: dice.pick([0, 0, 0, 1, 1, 2, 9]),
    })
  const initProducerId = (): Promise<unknown> =>
    run.ask('InitProducerId', {
      transactionalId: dice.chance(85) ? null : '',
      transactionTimeoutMs: dice.pick([-1, 0, 60_000]),
      producerId: dice.pick([-1, -1, 2 ** 40]),
      producerEpoch: dice.pick([-1, -1, 3]),
    })
  const api = (): 'Metadata' | 'Heartbeat' => dice.pick(['Metadata', 'Heartbeat'] as const)
  await takeSteps(run, 60, [
    [4, apiVersions],
    [3, describeCluster],
    [5, findCoordinator],
    [5, initProducerId],
    [1, () => run.ask(api(), {}, { isCutOff: true })],
    [1, () => run.ask(api(), {}, { version: TOO_NEW })],
    [1, () => run.ask('ApiVersions', {}, { version: TOO_NEW })],
  ])
}
