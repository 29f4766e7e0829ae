/**
 * Goal: fake timers of the host's tests change nothing, whether they came before the import or after.
 * Method: a program that fakes all timers and clocks, never lets their time pass, and uses a store,
 * a read replica and a cluster. `npm run dev -- test:runners` does the like in Jest and Vitest.
 * @slow
 */
import { test } from 'node:test'
import { freePorts } from '../../support/free-ports.ts'
import { runHost } from './host-process.ts'

/** Those of node:test, and what Jest replaces beyond them. */
const FAKE = `
  const { mock } = process.getBuiltinModule('node:test')
  mock.timers.enable()
  globalThis.queueMicrotask = () => {}
  performance.now = () => 0
  process.hrtime = Object.assign(() => [0, 0], { bigint: () => 0n })
`

function use(ports: readonly number[]): string {
  return `
    const { ReadReplica } = await import('${import.meta.resolve('../../../src/index.js')}')
    const put = (store, key) => store.records('notes').put(tp, key, Buffer.from('x'))
    const store = await open({ tailIntervalMs: 10 })
    for (let round = 0; round < 20; round++) {
      await Promise.all(Array.from({ length: 50 }, (_, i) => put(store, 'key ' + i)))
    }
    await store.flush()
    await store.compact()

    const replica = await ReadReplica.open({
      dataDir: 'replica',
      objectStore: place.objectStore,
      clusterId: store.clusterId,
      refreshIntervalMs: 10,
    })
    // Only the timers of the store and of the replica bring this row.
    await put(store, 'late')
    while (!(await replica.records('notes').get(tp, 'late'))) await fs.promises.stat('.')
    await Promise.all([replica.close(), store.close()])

    const host = '127.0.0.1'
    const members = ${JSON.stringify(ports)}.map((port, i) => ({ nodeId: i + 1, host, port }))
    const nodes = await Promise.all(members.map(({ nodeId, port }) => open({
      dataDir: 'node' + nodeId,
      objectStore: 'memory:cluster',
      cluster: { nodeId, members, listen: { host, port } },
    })))
    await put(nodes[0], 'first')
    await nodes[0].close()
    await put(nodes[1], 'second')
    assert.ok(await nodes[2].records('notes').get(tp, 'first'))
    await Promise.all(nodes.map(node => node.close()))`
}

test('fake timers that are enabled after the import', async () => {
  await runHost(FAKE + use(await freePorts(3)))
})

test('fake timers that are enabled before the import', async () => {
  const files = { 'fake.cjs': FAKE }
  await runHost(use(await freePorts(3)), { nodeArgs: ['-r', './fake.cjs'], files })
})
