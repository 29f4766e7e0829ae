/** Changes of members, also the wrong ones beside a dead member. */
import assert from 'node:assert/strict'
import type { MetastoreError } from '../../../../src/codec/errors.ts'
import { membersOf } from '../../nodes/node-options.ts'
import { NO_CUT } from '../../nodes/tcp.ts'
import type { Deployment } from './deployment.ts'
import type { Node } from './node.ts'
import type { Operator } from './operator.ts'

const idsOf = (nodes: readonly Node[]): number[] => nodes.map(({ id }) => id)

/**
 * A member is dead or silent, since a moment or for long. The operator removes any members, and
 * perhaps adds one. Whatever the command answers, each shard must still take writes.
 */
export async function changeBesideDead(operator: Operator): Promise<void> {
  const { production: cluster, dice, site } = operator
  const dead = dice.pick(cluster.nodes)
  const alive = cluster.nodes.filter(node => node !== dead)
  const wrong = dice.pick(alive)
  const removed = dice.pick([[wrong], [wrong], [wrong], [dead], [wrong, dead], alive])
  const added = dice.chance(30) ? [operator.newMember(cluster)] : []
  await cluster.start(added)
  if (dice.chance(50)) site.tcp.cut = (from, to) => from === dead.id || to === dead.id
  else await cluster.stop('power cut', [dead])
  await site.pass(dice.pick([0, 300, 3000, 12_000]))

  const caller = dice.pick(alive)
  const before = await votersOf(caller)
  const error = await change(caller, added, removed)
  const staying = [...alive, ...added].filter(
    node => error !== undefined || !removed.includes(node),
  )
  if (error === undefined)
    await cluster.stop(
      'close',
      removed.filter(node => node !== dead),
    )
  const command = `the removal of ${idsOf(removed)} beside the dead node ${dead.id}`
  await cluster.write(staying[0]).catch((cause: Error) => {
    assert.fail(`${command} has taken the leader from a shard: ${cause.message}`)
  })
  if (/nothing was done/.test(error?.message ?? '')) {
    assert.equal(await votersOf(caller), before, `${command} says that nothing was done`)
  }
  if (String(idsOf(removed)) === String(dead.id))
    assert.equal(error?.message, undefined, `${command} fails`)
  operator.counts[error === undefined ? 'harmless' : 'alarms']++

  await cluster.stop('power cut', [dead])
  site.tcp.cut = NO_CUT
  await returnToThree(operator, staying, [dead])
  await cluster.expectAllWrites(`after ${command}`)
}

/** Makes a change that adds what is missing, and removes `gone` if they are still members. */
async function returnToThree(operator: Operator, staying: Node[], gone: Node[]): Promise<void> {
  const cluster = operator.production
  cluster.nodes = staying
  const fresh = Array.from({ length: 3 - staying.length }, () => operator.newMember(cluster))
  await cluster.start(fresh)
  const all = [...staying, ...fresh]
  await staying[0].call('a change to three members', (_, engine) =>
    engine.changeMembers(membersOf(idsOf(all)), idsOf(gone)),
  )
  cluster.nodes = all
}

function change(
  caller: Node,
  added: readonly Node[],
  removed: readonly Node[],
): Promise<MetastoreError | undefined> {
  return caller.attempt(`add [${idsOf(added)}] and remove [${idsOf(removed)}]`, (_, engine) =>
    engine.changeMembers(membersOf(idsOf(added)), idsOf(removed)),
  )
}

/** The voters of all shards, as a text. */
function votersOf(node: Node): Promise<string> {
  return node.call('a look at the voters', async (_, { clusterNode, shards }) =>
    JSON.stringify(
      shards.map(({ number }) => clusterNode.node.status(number)?.configuration.voters),
    ),
  )
}

export async function replace(operator: Operator, cluster: Deployment, lost: Node): Promise<void> {
  const fresh = operator.newMember(cluster)
  await cluster.start([fresh])
  assert.equal((await change(cluster.anyOpen, [fresh], [lost]))?.message, undefined)
  cluster.nodes = [...cluster.nodes.filter(node => node !== lost), fresh]
}
