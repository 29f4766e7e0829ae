/**
 * Goal: a broker opens what a released broker has stored: messages, offsets of groups, producers.
 * Method: kafkajs reads a kept store (stores.ts).
 * @slow
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { Broker } from 'waymark-broker'
import { consume, readMessages } from './broker-workload.ts'
import { optionsIn, setClockBack, unpack, using, versionsWith } from './stores.ts'

/** In a Produce response for one partition of "orders": behind length, id, topic and partition. */
const ERROR_AT = 4 + 4 + 4 + 2 + 'orders'.length + 4 + 4

async function produceAgain(address: string, frame: Buffer): Promise<[number, bigint]> {
  const [host, port] = address.split(':')
  const socket = connect({ host, port: Number(port) })
  try {
    socket.write(frame)
    const [answer] = (await once(socket, 'data')) as [Buffer]
    return [answer.readInt16BE(ERROR_AT), answer.readBigInt64BE(ERROR_AT + 2)]
  } finally {
    socket.destroy()
  }
}

for (const version of versionsWith('broker')) {
  test(`a broker of version ${version} keeps messages, groups and producers`, async t => {
    const { directory, writtenAt, lastProduce, answers } = await unpack(t, version, 'broker')
    setClockBack(t, writtenAt)
    // The unpacked dataDir is a copy of one that was open.
    const metastore = { ...optionsIn(directory), takeOver: true }
    const starting = Broker.start({ metastore, groupInitialDelayMs: 0 })
    await using(starting, async ({ address }) => {
      // The producer's retry gets the offset of the first attempt, and appends nothing.
      assert.deepEqual(await produceAgain(address, Buffer.from(lastProduce, 'base64')), [0, 5n])
      assert.deepEqual(await readMessages(address, 'second-reader'), answers)
      const places = (await consume(address, 'kitchen', 4)).map(line => line.split(' ')[0])
      assert.deepEqual(places, ['0/4', '0/5', '1/4', '1/5'])
    })
  })
}
