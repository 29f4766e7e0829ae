/** The manual's procedures without a slip. No guard may refuse or warn. */
import { copyBucket } from './buckets.ts'
import type { Deployment } from './deployment.ts'
import { replace } from './members.ts'
import type { Operator } from './operator.ts'
import { retireAndJudge } from './relatives.ts'

type Procedure = (operator: Operator, cluster: Deployment) => Promise<void>

const PROCEDURES: Record<string, Procedure> = {
  async 'a rolling restart'(operator, cluster) {
    for (const node of cluster.nodes) {
      await cluster.stop(operator.anyStop(), [node])
      await cluster.work()
      await cluster.start([node])
      await cluster.awaitHealth()
    }
  },

  async 'the replacement of a disk'(operator, cluster) {
    const lost = operator.dice.pick(cluster.nodes)
    await cluster.stop('power cut', [lost])
    await cluster.work()
    await replace(operator, cluster, lost)
  },

  async 'a stop of all nodes'(operator, cluster) {
    const { dice } = operator
    if (dice.chance(50)) await cluster.stop(operator.anyStop(), [dice.pick(cluster.nodes)])
    await cluster.work()
    if (dice.chance(50)) await cluster.write(cluster.anyOpen, false)
    await cluster.stop(dice.pick(['power cut', operator.anyStop()]))
    const late = dice.pick(cluster.nodes)
    await cluster.start(cluster.nodes.filter(node => node !== late))
    // This write also brings the last one into the bucket.
    await cluster.write()
    await cluster.start([late])
  },

  async 'a drill'(operator, cluster) {
    const drill = await operator.restore(cluster, { size: 1 })
    await drill.expectAllWrites('in a drill')
    await drill.maintain()
    await cluster.work()
    await drill.stop('close')
    operator.expectNoAlarm('in a drill')
    await retireAndJudge(operator, drill, cluster)
  },

  async 'a restore'(operator, cluster) {
    await cluster.stop(operator.anyStop())
    await operator.restoreProduction('by a restore')
    await operator.production.work()
    operator.expectNoAlarm('in a restore')
    await retireAndJudge(operator, cluster, operator.production)
    if (cluster.checkpoints.size > 0) operator.forgetAlarms()
  },

  async 'a move of the bucket'(operator, cluster) {
    const [old, copy] = [cluster.bucket, operator.newBucket()]
    if (operator.dice.chance(50)) await copyBucket(old, copy)
    await cluster.work()
    await cluster.stop(operator.anyStop())
    await copyBucket(old, copy)
    for (const { objectStore } of cluster.nodes) objectStore.bucket = copy
    await cluster.start()
    const broker = operator.newStateless(cluster)
    await cluster.start([broker])
    operator.expectNoAlarm('on a whole copy of the bucket')
    await cluster.write(broker)
    await cluster.stop('close', [broker])
  },
}

export async function followManual(operator: Operator): Promise<void> {
  const [name, procedure] = operator.dice.pick(Object.entries(PROCEDURES))
  operator.site.trace(() => `-- ${name}`)
  operator.forgetAlarms()
  await procedure(operator, operator.production)
  operator.expectNoAlarm(`in ${name}`)
  await operator.production.awaitHealth()
  await operator.production.work()
  await operator.production.expectAllWrites(`in ${name}`)
  operator.expectNoAlarm(`after ${name}`)
  operator.counts.healthy++
}
