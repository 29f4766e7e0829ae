/** Slips with the members' volumes. */
import type { Deployment } from './deployment.ts'
import type { Node } from './node.ts'
import type { Operator } from './operator.ts'

/** Elections are over by then, and so is the first upload of each leader. */
const SETTLE_MS = 6000

/**
 * Any volumes return from snapshots, while the bucket has every write. Another member may have been
 * down meanwhile, or may keep running. The nodes come back in any order. They must go on with all
 * writes, or refuse so that a restore still finds them.
 */
export async function revertVolumes(operator: Operator): Promise<void> {
  const { production: cluster, dice, site } = operator
  const first = dice.pick(cluster.nodes)
  const reverted = cluster.nodes.filter(node => node === first || dice.chance(65))
  const lagging = cluster.nodes.filter(node => !reverted.includes(node) && dice.chance(50))
  const reverts: (() => void)[] = []
  for (const { machine } of reverted) {
    reverts.push(machine.volume.snapshot())
    if (dice.chance(25)) await cluster.write()
  }
  if (lagging.length > 0) await cluster.stop(operator.anyStop(), [dice.pick(lagging)])
  await cluster.work()
  await cluster.stop(operator.anyStop(), dice.chance(30) ? reverted : cluster.nodes)
  site.trace(() => `-- the volumes of the nodes ${reverted.map(({ id }) => id)} are set back`)
  for (const revert of reverts) revert()
  operator.forgetAlarms()

  // A node that starts alone and shuts down leaves no sign of a crash.
  if (dice.chance(25)) {
    await cluster.start([first])
    await cluster.stop('close', [first])
  }
  const late = dice.chance(50) ? [dice.pick(cluster.nodes)] : []
  await comeBack(
    operator,
    cluster,
    cluster.nodes.filter(node => !late.includes(node)),
  )
  if (late.length > 0) await comeBack(operator, cluster, late)
  // A supervisor starts the nodes again that have refused.
  const ended = cluster.nodes.filter(({ isOpen }) => !isOpen)
  if (ended.length > 0 && dice.chance(50)) await comeBack(operator, cluster, ended)

  if (operator.alarms.length > 0) {
    operator.counts.alarms++
    return await operator.restoreProduction('by a restore after volumes were set back')
  }
  await cluster.expectAllWrites('silently, after volumes were set back')
  operator.counts.harmless++
}

async function comeBack({ site }: Operator, cluster: Deployment, nodes: Node[]): Promise<void> {
  await cluster.start(nodes)
  await cluster.tryToWrite(site.dice.pick(nodes))
  await site.pass(SETTLE_MS)
}

/** Two disks are lost. The survivor must upload the writes that only it has, or warn. */
export async function loseQuorum(operator: Operator): Promise<void> {
  const { production: old, dice, site } = operator
  const survivor = dice.pick(old.nodes)
  await old.write(old.anyOpen, false)
  // It learns from a heartbeat that the writes are committed.
  await site.pass(1000)
  await old.stop(
    'power cut',
    old.nodes.filter(node => node !== survivor),
  )
  await site.pass(dice.pick([0, 500, SETTLE_MS]))
  operator.forgetAlarms()
  await old.stop('close')
  const hasWarned = operator.alarms.length > 0
  const next = await operator.restore(old)
  operator.production = next
  operator.counts[hasWarned ? 'alarms' : 'harmless']++
  if (hasWarned) next.writes.length = 0
  else await next.expectAllWrites("silently, although the survivor's disk has them")
}

/** The cluster moves to machines that have not mounted its volumes, and gets another id there. */
export async function forgetVolumes(operator: Operator): Promise<void> {
  const { production } = operator
  await production.stop('close')
  operator.forgetAlarms()
  const empty = operator.newCluster(production.bucket, production.writes)
  await empty.start()
  if (operator.alarms.length === 0) await empty.expectAllWrites('silently, in an empty cluster')
  operator.counts.alarms++
  await empty.stop(operator.anyStop())
  await production.start()
}
