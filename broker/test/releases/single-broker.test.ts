/**
 * Goal: what a released single broker has stored opens unchanged, can be restored, and is served by
 * a replica.
 * Method: a dataDir and a bucket that the release wrote until it was killed (workload.ts) must give
 * the topics, configs, batches and commits that the release gave, byte for byte.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  optionsIn,
  setClockBack,
  unpack,
  using,
  versionsWith,
} from '../../../test/releases/stores.ts'
import { Broker } from '../../src/index.ts'
import { newProducerId } from '../model/calls.ts'
import { WireClient } from '../support/wire-client.ts'
import { BATCHES, commits, RECORDS, readTopics, send, type Written } from './workload.ts'

const END = BATCHES * RECORDS

type Sample = Written & { directory: string; clusterId: string }

async function sampleOf(t: TestContext, version: string): Promise<Sample> {
  const { directory, clusterId, writtenAt, answers } = await unpack(t, version, 'topics')
  setClockBack(t, writtenAt)
  return { ...(answers as Written), directory, clusterId }
}

/** Closes the broker after `use`. */
function withClient<T>(
  starting: Promise<Broker>,
  use: (client: WireClient, broker: Broker) => Promise<T>,
): Promise<T> {
  return using(starting, async broker => use(await WireClient.connect(broker.address), broker))
}

for (const version of versionsWith('topics')) {
  test(`data of ${version} opens whole, takes writes, and is then restored without a gap`, async t => {
    const { directory, clusterId, producerId, ...written } = await sampleOf(t, version)
    const [, orders] = written.topics
    // The unpacked dataDir is a copy of one that was open.
    const metastore = { ...optionsIn(directory), takeOver: true }
    const topics = await withClient(Broker.start({ metastore }), async client => {
      assert.deepEqual(await readTopics(client), written.topics)
      assert.deepEqual(await commits(client), written.commits)
      assert.equal(await send(client, orders, 0, producerId, BATCHES - 1), END - RECORDS)
      assert.equal(await send(client, orders, 0, producerId, BATCHES), END)
      const other = await newProducerId(client)
      assert.ok(other > producerId)
      assert.equal(await send(client, orders, 2, other, 0), END)
      assert.equal(await send(client, orders, 3, other, 0), 0)
      return await readTopics(client)
    })
    await withClient(Broker.start({ metastore: optionsIn(directory) }), async client => {
      assert.deepEqual(await readTopics(client), topics)
    })
    const options = { metastore: optionsIn(directory, 'restored'), from: { clusterId } }
    await withClient(Broker.restore(options), async client => {
      assert.deepEqual(await readTopics(client), topics)
    })
  })

  test(`a bucket of ${version} is restored whole, and new records leave a gap only after 0.2.0`, async t => {
    const { directory, clusterId, producerId, ...written } = await sampleOf(t, version)
    const options = { metastore: optionsIn(directory, 'restored'), from: { clusterId } }
    await withClient(Broker.restore(options), async client => {
      const topics = await readTopics(client)
      // 0.2.0 may have acknowledged more than its bucket has: each log ends with a marker.
      const hasGaps = version === '0.2.0'
      const withoutGaps = topics.map(({ logs, ...topic }, i) => ({
        ...topic,
        logs: logs.map(({ start, batches }, partition) => {
          const { end } = written.topics[i].logs[partition]
          return { start, end, batches: batches.slice(0, -1) }
        }),
      }))
      assert.deepEqual(hasGaps ? withoutGaps : topics, written.topics)
      assert.deepEqual(await commits(client), written.commits)
      const [, orders] = topics
      assert.equal(await send(client, orders, 0, producerId, BATCHES - 1), END - RECORDS)
      const other = await newProducerId(client)
      for (const partition of orders.logs.keys()) {
        const offset = await send(client, orders, partition, other, 0)
        if (hasGaps) assert.ok(offset >= 2 ** 40)
        else assert.equal(offset, orders.logs[partition].end)
      }
    })
  })

  test(`a replica serves the bucket of ${version}`, async t => {
    const { directory, clusterId, topics } = await sampleOf(t, version)
    const source = { objectStore: optionsIn(directory).objectStore, clusterId }
    await withClient(Broker.start({ source }), async client => {
      assert.deepEqual(await readTopics(client), topics)
    })
  })
}
