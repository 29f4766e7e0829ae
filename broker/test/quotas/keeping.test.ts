/**
 * Goal: quotas reach every broker, and outlast a failover and a restore.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ask } from '../acls/support.ts'
import { TIMEOUT } from '../cluster/calls.ts'
import { Scene } from '../restore/scene.ts'
import { until } from '../support/wire-client.ts'
import { alter, change, connectAs, described, entityOf } from './support.ts'

const APP = entityOf(undefined, 'app')
/** Any request takes more than this. */
const SLOW = change(APP, { request_percentage: 1e-9 })
const SHOWN = ['client-id=app: request_percentage=1e-9']

/** ApiVersions never reads the registry, so only the broker's own polls can tell it. */
function untilThrottled(address: string, clientId: string): Promise<void> {
  return until(`${address} throttles ${clientId}`, async () => {
    using client = await connectAs(address, clientId)
    return (await ask(client, 'ApiVersions', {}, 2)).throttleTimeMs === 1000
  })
}

test('each broker follows the config and the rows, also after a failover', TIMEOUT, async () => {
  const quotas = [{ clientId: 'given', requestPercentage: 1e-9 }]
  await using cluster = await Broker.startCluster({ quotas })
  await alter(cluster.addresses[0], SLOW)
  for (const address of cluster.addresses) {
    for (const clientId of ['app', 'given']) await untilThrottled(address, clientId)
  }
  using admin = await connectAs(cluster.addresses[0], 'admin')
  const { controllerId } = await ask(admin, 'Metadata', { topics: [] })
  await cluster.kill(controllerId)
  const survivor = cluster.addresses[controllerId % 3]
  await until('the quotas can be read', () => described(survivor).then(Boolean, () => false))
  assert.equal((await described(survivor))[0], SHOWN[0])
  await cluster.restart(controllerId)
  await untilThrottled(cluster.addresses[controllerId - 1], 'app')
})

test('a restore finds each acknowledged change', TIMEOUT, async t => {
  const scene = await Scene.of(t)
  const broker = await scene.start()
  const restore = async (): Promise<Broker> => {
    const metastore = scene.metastore({ objectStore: await scene.bucket.copy() })
    return await Broker.restore({ metastore, from: { clusterId: broker.store.clusterId } })
  }
  await alter(broker.address, SLOW)
  await using first = await restore()
  await untilThrottled(first.address, 'app')
  assert.deepEqual(await described(first.address), SHOWN)
  await alter(broker.address, change(APP, { request_percentage: null }))
  await using second = await restore()
  assert.deepEqual(await described(second.address), [])
})
