/**
 * Goal: the memory of batches is used again, but never while an answer or an upload needs it.
 * Method: each batch is filled with its own number, and later ones push it out of the tail cache.
 * @slow
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { until } from '../../../test/support/until.ts'
import { batchesOf } from '../../src/log/producers/stored-batches.ts'
import { ObjectBody } from '../../src/log/upload/object-body.ts'
import { BufferPool, release } from '../../src/memory/buffer-pool.ts'
import { Broker } from '../../src/node/broker.ts'
import { batchBytes } from '../batches.ts'
import { requestOf } from '../log/fetches.ts'
import { createTopic, produce } from '../model/calls.ts'
import { newBuffers } from '../support/buffers.ts'
import { WireClient } from '../support/wire-client.ts'
import { Peer, withSizes } from './peer.ts'
import { echo, MIB, open } from './server.ts'

process.env.WAYMARK_OVERWRITE_RELEASED = '1'

const VALUE_BYTES = MIB / 2

/** A proxy that reads no answers until `resume` is called. */
async function stalledProxy(t: TestContext, address: string) {
  let upstream: Socket | undefined
  let resume = () => {}
  const server = createServer(client => {
    upstream = connect(Number(address.split(':')[1]), '127.0.0.1')
    client.pipe(upstream)
    resume = () => upstream?.pipe(client)
    upstream.on('readable', function once() {
      upstream?.off('readable', once)
      server.emit('answered')
    })
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => {
    upstream?.destroy()
    server.close()
  })
  const { port } = server.address() as AddressInfo
  return {
    address: `127.0.0.1:${port}`,
    answered: once(server, 'answered'),
    resume: () => resume(),
  }
}

test('an answer that waits for its client keeps its batches', { timeout: 60_000 }, async t => {
  await using broker = await Broker.start({ cacheBytesMax: 20 * MIB })
  const producer = await WireClient.connect(broker.address)
  t.after(() => producer.close())
  const topic = await createTopic(producer, 'topic', 1)
  const send = async (from: number, to: number) => {
    for (let i = from; i < to; i++) {
      const bytes = batchBytes({ value: Buffer.alloc(VALUE_BYTES, i), timestamps: [Date.now()] })
      await produce(producer, 9, [{ topic, partition: 0, bytes }])
    }
  }
  await send(0, 32)
  const proxy = await stalledProxy(t, broker.address)
  const consumer = await WireClient.connect(proxy.address)
  t.after(() => consumer.close())
  const request = requestOf([{ partition: 0, offset: 0, bytes: 32 * MIB }], {})
  const answer = consumer.call('Fetch', 11, request)
  await proxy.answered
  await send(32, 80)
  proxy.resume()
  const [records] = (await answer).responses[0].partitions[0].records
  assert.deepEqual(
    Array.from(batchesOf(records as Buffer), ({ bytes }) => bytes[VALUE_BYTES]),
    Array.from({ length: 32 }, (_, i) => i),
  )
})

test('an upload keeps the batches of a request that was refused meanwhile', async () => {
  const buffers = newBuffers()
  const bytes = buffers.lease(MIB)
  const topicPartition = { topicId: '11111111-1111-4111-8111-111111111111', partition: 0 }
  const numbers = { baseOffset: 0, lastOffset: 0, maxTimestamp: 0, sizeBytes: MIB }
  const body = new ObjectBody([{ ...numbers, topicPartition, batches: [{ bytes }] } as never])
  await body.lend(async () => {
    release(bytes)
    assert.notEqual(buffers.lease(MIB).buffer, bytes.buffer)
  })
  assert.equal(buffers.lease(MIB).buffer, bytes.buffer)
})

test('an answer that its client never reads is released when the connection closes', async () => {
  const chunk = newBuffers().lease(32 * MIB)
  let isAnswered = false
  await using server = await open(async () => {
    isAnswered = true
    return [chunk]
  })
  const { socket } = await Peer.connect(server.port)
  socket.pause().write(withSizes(Buffer.alloc(16)))
  await until(() => isAnswered)
  socket.destroy()
  await until(() => chunk.toString('latin1', 0, 8) === 'released')
})

test('leases are shared memory, except with a limit below 256 MiB', async t => {
  const { mock } = t.mock.method(BufferPool.prototype, 'lease')
  await using large = await Broker.start({ memoryBytesMax: 256 * MIB })
  await using small = await Broker.start({ memoryBytesMax: 255 * MIB })
  for (const broker of [large, small]) {
    using client = await WireClient.connect(broker.address)
    const topic = await createTopic(client, 'topic', 1)
    const bytes = batchBytes({ value: Buffer.alloc(VALUE_BYTES), timestamps: [Date.now()] })
    await produce(client, 9, [{ topic, partition: 0, bytes }])
    assert.equal(mock.calls.at(-1)?.result?.buffer instanceof SharedArrayBuffer, broker === large)
  }
})

test('a buffer goes back to its own pool, and is overwritten only if that pool is told to', () => {
  const [usual, overwriting] = [new BufferPool(1024 * MIB), newBuffers()]
  const leases = [usual, overwriting].map(pool => pool.lease(MIB).fill('teatimes'))
  leases.forEach(release)
  const texts = leases.map(bytes => bytes.toString('latin1', 0, 8))
  assert.deepEqual(texts, ['teatimes', 'released'])
  assert.equal(usual.lease(MIB).buffer, leases[0].buffer)
  usual.close()
  release(leases[0])
  assert.notEqual(usual.lease(MIB).buffer, leases[0].buffer, 'a closed pool has kept a spare')
  assert.equal(overwriting.lease(MIB).buffer, leases[1].buffer)
})

test('large requests of several clients arrive whole, in few buffers', async () => {
  const buffers = new Set<ArrayBufferLike>()
  let served = 0
  await using server = await open(
    frame => {
      buffers.add(frame.buffer)
      assert.ok(frame.subarray(8).equals(Buffer.alloc(frame.length - 8, frame[7])))
      served++
      return echo(frame)
    },
    { frameBytesMax: MIB, requestBytes: 1 },
  )
  const peers = await Promise.all([0, 1, 2].map(() => Peer.connect(server.port)))
  // There is room for one request, so the others wait with bytes that they have read.
  for (let i = 0; i < 90; i++) {
    peers[i % 3].socket.write(withSizes(Buffer.alloc(100_000 + i, i).fill(0, 0, 7)))
  }
  await until(() => served === 90 || server.errors.length > 0)
  for (const { socket } of peers) socket.destroy()
  assert.deepEqual(server.errors, [])
  assert.ok(buffers.size < 30, `${buffers.size} buffers`)
})
