/**
 * Goal: nodes move to new addresses as docs/run/cluster.md describes it, also after the members
 * have changed, and an outdated config never undoes such a move.
 * Method: embedded nodes that restart on other ports, and the compiled command.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { serveAdmin } from '../../../src/index.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import type { Overview } from '../../../src/main/node/overview.ts'
import { bytes, PLACES } from '../../store/cluster/calls.ts'
import { TestCluster } from '../../store/cluster/test-cluster.ts'
import { freePorts } from '../../support/free-ports.ts'
import { Shell, TOKEN } from './shell.ts'

const IDS = [1, 2, 4]
const PATIENT = { timeoutMs: 60_000 }

/** A cluster that has stored its members, because node 4 has replaced node 3. */
async function changedCluster(t: TestContext) {
  const settings = { cluster: { electionTimeoutMs: 800 } }
  const cluster = await TestCluster.start(3, { durability: 'os' }, settings)
  t.after(() => cluster[Symbol.asyncDispose]())
  const shell = await Shell.open()
  t.after(() => shell[Symbol.asyncDispose]())
  await cluster.node(1).changeMembers({ add: [await cluster.join()], remove: [3] }, PATIENT)
  await cluster.close(3)
  const records = (nodeId: number) => cluster.node(nodeId).records('k')
  await records(1).put(PLACES[0], 'kept', bytes('1'), PATIENT)
  const warnings: string[] = []
  const logger = { ...SILENT, warn: (_: object, text: string) => warnings.push(text) }
  return {
    cluster,
    shell,
    async restart(nodeIds: number[], meanwhile: () => unknown) {
      await Promise.all(nodeIds.map(nodeId => cluster.close(nodeId)))
      await meanwhile()
      warnings.length = 0
      await Promise.all(nodeIds.map(nodeId => cluster.open(nodeId, { logger })))
    },
    async moveInConfigs(nodeIds: number[]) {
      const ports = await freePorts(nodeIds.length)
      for (const [i, nodeId] of nodeIds.entries()) cluster.ports[nodeId - 1] = ports[i]
    },
    /** @returns the port of each member, once the cluster is healthy */
    async status(nodeId: number) {
      const { port } = await serveAdmin(cluster.node(nodeId), { port: 0, token: TOKEN })
      Object.assign(shell.env, { WAYMARK_ADMIN: `127.0.0.1:${port}`, WAYMARK_TOKEN: TOKEN })
      const { members } = await shell.json<Overview>('waymark status --wait 90s')
      return members.map(member => member.port)
    },
    advice: () => warnings.flatMap(text => /waymark members add \d+ \S+\d/.exec(text) ?? []),
    async works(nodeId: number) {
      assert.deepEqual(await records(nodeId).get(PLACES[0], 'kept', PATIENT), bytes('1'))
      for (const tp of PLACES) await records(nodeId).put(tp, 'more', bytes('2'), PATIENT)
    },
  }
}

test('all nodes move at once, and the command that the log advises stores that', async t => {
  const { cluster, shell, restart, moveInConfigs, status, advice, works } = await changedCluster(t)
  await restart(IDS, () => moveInConfigs(IDS))
  await status(1)
  await works(2)
  const commands = [...new Set(advice())]
  assert.equal(commands.length, 3)
  for (const command of commands) assert.match(await shell.out(command), /has the address/)

  await restart(IDS, () => {})
  assert.deepEqual(
    await status(4),
    IDS.map(nodeId => cluster.ports[nodeId - 1]),
  )
  assert.deepEqual(advice(), [])
})

test('two nodes move beside a running one, and then work without it', async t => {
  const { cluster, restart, moveInConfigs, status, works } = await changedCluster(t)
  await restart([2, 4], () => moveInConfigs([2, 4]))
  await status(2)
  await cluster.close(1)
  await works(4)
})

test('an outdated config neither undoes a stored move nor brings a member back', async t => {
  const { cluster, restart, moveInConfigs, status, works } = await changedCluster(t)
  const oldPort = cluster.ports[1]
  await restart([2], () => moveInConfigs([2]))
  const moved = { nodeId: 2, host: '127.0.0.1', port: cluster.ports[1] }
  await cluster.node(1).changeMembers({ add: [moved] }, PATIENT)

  await restart([1, 4], () => {
    cluster.ports[1] = oldPort
  })
  // A change with nothing to add stores the list of the node that makes it.
  await cluster.node(1).changeMembers({}, PATIENT)
  assert.deepEqual(await status(1), [cluster.ports[0], moved.port, cluster.ports[3]])
  await cluster.close(4)
  await works(1)
})
