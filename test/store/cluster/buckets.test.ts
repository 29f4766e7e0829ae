/**
 * Goal: a node whose objectStore is not the bucket of the other nodes never takes part, changes
 * nothing, and says what is wrong.
 * Method: a cluster that works, and new nodes with one mistake each; then three founders with
 * different buckets, like `file:./bucket` on three hosts.
 * @slow
 */
import assert from 'node:assert/strict'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metastore, type MetastoreOptions } from '../../../src/index.ts'
import { freePorts } from '../../support/free-ports.ts'
import { bytes, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const [PLACE] = PLACES

test('a new node with another bucket is refused, and neither bucket nor dataDir is touched', async () => {
  await using cluster = await TestCluster.start(3)
  await cluster.node(1).records('k').put(PLACE, 'a', bytes('1'))
  cluster.ports.push(...(await freePorts(2)))
  const bucket = join(cluster.directory, 'typo')
  const objectStore = `file:${bucket}`
  const wrong: [what: string, options: Partial<MetastoreOptions>, message: RegExp][] = [
    ['another bucket', { objectStore }, /typo has no cluster .*node \d has a cluster/],
    ['another bucket and other shards', { objectStore, shards: 5 }, /typo has no cluster/],
    ['another number of shards', { shards: 5 }, /shards is 5; .* created with 2/],
  ]
  for (const [what, options, message] of wrong) {
    await assert.rejects(cluster.open(4, options), { message }, what)
    assert.ok(!existsSync(bucket) || readdirSync(bucket).length === 0, what)
    assert.ok(!existsSync(join(cluster.directoryOf(4), 'cluster.json')), what)
  }
  // The same dataDir with the right options.
  await cluster.open(4)
  assert.deepEqual(await cluster.node(4).records('k').get(PLACE, 'a'), bytes('1'))
})

test('a node that is not among cluster.members creates no cluster', async () => {
  await using cluster = await TestCluster.start(1)
  const [port] = await freePorts(1)
  const other = { host: '127.0.0.1', port }
  const opening = Metastore.open({
    dataDir: cluster.directoryOf(9),
    objectStore: `file:${join(cluster.directory, 'typo')}`,
    cluster: {
      nodeId: 9,
      listen: { host: '127.0.0.1', port: 0 },
      members: [{ nodeId: 1, ...other }],
    },
  })
  const message = /typo has no cluster .*, which node 9 is to join: check objectStore and clusterId/
  await assert.rejects(opening, { code: 'CONFLICT', message })
})

test('founders with a bucket each acknowledge nothing, and calls say why', async () => {
  await using cluster = await TestCluster.start(0)
  cluster.ports.push(...(await freePorts(3)))
  const open = (nodeId: number): Promise<Metastore> =>
    cluster.open(nodeId, { objectStore: `file:${cluster.directory}/bucket-${nodeId}` })
  // Started one after the other, none finds the others, as if all three started at the same moment.
  for (const nodeId of [1, 2, 3]) {
    await open(nodeId)
    await cluster.close(nodeId)
  }
  const nodes = await Promise.all([1, 2, 3].map(open))
  const message =
    /node \d belongs to another history of cluster .*: its bucket is not the bucket of/
  await Promise.all(
    nodes.map(node =>
      assert.rejects(node.records('k').put(PLACE, 'a', bytes('1')), {
        code: 'UNAVAILABLE',
        message,
      }),
    ),
  )
})
