/**
 * Goal: the AWS SDK is slow to load, so other buckets never load it, and on S3 neither the first
 * commit nor a failover waits for that.
 * Method: a preloaded module notes each thread that loads a file of the SDK. Once the stores are
 * open, it holds such a thread up until the end.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MockS3 } from '../../s3/mock-s3.ts'
import { runHost } from './host-process.ts'

const GATE = `
  const fs = require('node:fs')
  const { threadId } = require('node:worker_threads')
  const load = require.extensions['.js']
  require.extensions['.js'] = (module, file) => {
    if (/@aws|@smithy/.test(file)) {
      const isHeld = fs.existsSync('closed')
      fs.writeFileSync((isHeld ? 'held-' : 'loaded-') + threadId, '')
      while (fs.existsSync('closed')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
      if (isHeld) throw new Error('the test is over')
    }
    load(module, file)
  }
`
const HOST = {
  env: { NODE_OPTIONS: '--require ./gate.cjs', WAYMARK_THREAD_PRELOADS: '1' },
  files: { 'gate.cjs': GATE },
  // On a busy machine, three nodes with all their threads and waiting requests take over 300.
  descriptorsMax: 1024,
}
const HELPERS = `
  const threads = kind => fs.readdirSync('.').filter(name => name.startsWith(kind))
  const retried = call => call().catch(error => {
    if (!error.retryable) throw error
    return sleep(20).then(() => retried(call))
  })
  let offset = 0
  async function produce(store) {
    const ids = await retried(() => store.preregisterObjects(tp, 4))
    await Promise.all(ids.map(id => store.objects.put(id, Buffer.from('batch'))))
    const range = { baseOffset: offset, lastOffset: offset++, maxTimestamp: 0 }
    const extents = [{ topicPartition: tp, ...range, position: 0, sizeBytes: 5 }]
    const objects = [{ objectId: ids[0], footerPosition: 5, sizeBytes: 5, extents }]
    const terms = [{ topicPartition: tp, terms: [{ term: 1, startOffset: range.baseOffset }] }]
    const requestId = crypto.randomUUID()
    await retried(() => store.addObjects({ objects, terms }, { requestId }))
  }
`

test('a store on a directory loads nothing of the SDK', async () => {
  const program = `${HELPERS}
    const store = await open()
    await produce(store)
    await store.flush()
    await store.close()
    console.log(threads('loaded').length)`
  assert.equal(await runHost(program, HOST), '0')
})

test('on S3, commits and a failover go on while new threads load the SDK', async t => {
  const mock = await MockS3.listen()
  t.after(() => mock.close())
  const options = { objectStore: 's3://bucket', s3: mock.options, shards: 1, ioThreads: { max: 4 } }
  const program = `${HELPERS}
    import { TestCluster } from '${import.meta.resolve('../cluster/test-cluster.js')}'
    const cluster = await TestCluster.start(3, ${JSON.stringify(options)}, { hasWires: true })
    // A restart finds its cluster on its own disk.
    await cluster.close(3)
    await cluster.open(3)
    const leaderAt = async node => (await node.status()).shards[0].leader
    const nodes = [1, 2, 3].map(id => cluster.node(id))
    await until(async () => (await Promise.all(nodes.map(leaderAt))).every(id => id === 1))
    fs.writeFileSync('closed', '')
    assert.ok(!threads('loaded').includes('loaded-0'), 'the main thread has loaded the SDK')

    // An idle thread ends after 10 s, and this test may hold the others up for longer.
    const [none] = await retried(() => nodes[0].preregisterObjects(tp, 1))
    const use = setInterval(() => nodes.map(node => node.objects.get(none).catch(() => {})), 1000)

    // Several puts at once make a node start more threads.
    for (const node of nodes) await produce(node)
    await until(() => threads('held').length >= nodes.length)
    for (const node of nodes) await produce(node)
    cluster.network.cutOff(1)
    for (const node of nodes.slice(1)) {
      await until(async () => (await leaderAt(node)) > 1)
      await produce(node)
    }
    console.log((await retried(() => nodes[1].getOffsets(tp))).nextOffset)
    clearInterval(use)
    fs.rmSync('closed')
    cluster.network.heal()
    await cluster[Symbol.asyncDispose]()`
  assert.equal(await runHost(program, HOST), '8')
})
