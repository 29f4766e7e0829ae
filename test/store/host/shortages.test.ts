/**
 * Goal: a shortage of descriptors or memory delays writes, and ends nothing.
 * Method: programs that take all descriptors of their process, or refuse its allocations.
 * @slow
 */
import assert from 'node:assert/strict'
import { constants } from 'node:buffer'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Metastore } from '../../../src/index.ts'
import { freePorts } from '../../support/free-ports.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { runHost } from './host-process.ts'

const PUT = `
  const notes = store.records('notes')
  const put = (key, options) => notes.put(tp, String(key), Buffer.alloc(100_000, key), options)
  let count = 0`

/** Ends the shortage while a write and a flush wait. Then reads all that was written. */
const RESUME = `
  const waiting = Promise.all([put(count, { overload: 'wait' }), store.flush()])
  await sleep(150)
  giveBack()
  await waiting
  await store.flush()
  for (let key = 0; key <= count; key++) {
    assert.equal((await notes.get(tp, String(key)))[0], key % 256)
  }`

/**
 * Passes the middle of the first segment, of 1 MiB, which makes the log open its next file. That
 * fails, but the log learns it only from `tell()`, so no write races with the failure.
 */
const FAIL_NEXT_SEGMENT = `
  const store = await open({ logBytesMax: 2 ** 22, ioThreads: { min: 1, max: 1 } })
  const { open: openFile } = fs.promises
  const strays = []
  let tell
  fs.promises.open = async (file, ...rest) => {
    if (tell || !/log.*new$/.test(file)) return await openFile(file, ...rest)
    try {
      // Another thread may just have freed a descriptor, which the log must not get.
      for (;;) strays.push(await openFile(file, ...rest))
    } catch (error) {
      await new Promise(resolve => (tell = resolve))
      throw error
    }
  }
  const giveBack = hoard()
  await assert.rejects(store.metrics())
  ${PUT}
  while (count < 6) await put(count++)
  await until(() => tell)`

test('the log waits for a descriptor', async () => {
  await runHost(`
    ${FAIL_NEXT_SEGMENT}
    tell()
    await sleep(0)
    await assert.rejects(put(count), { code: 'OVERLOADED', message: /lacks descriptors/ })
    ${RESUME}
    assert.match(await store.metrics(), /waymark_log_full\\S* 0/)
    await Promise.all([store, ...strays].map(part => part.close()))`)
})

test('a write in flight names its cause when the log finds no descriptor', async () => {
  await runHost(`
    ${FAIL_NEXT_SEGMENT}
    await put(count++)
    // This write reaches the segment's reserve, and its worker responds after the failure.
    const inFlight = put(count)
    tell()
    await assert.rejects(inFlight, { code: 'INDETERMINATE', message: /lacks descriptors/ })
    // The shard is rebuilt without that row, and is unavailable meanwhile.
    await until(() => put(count).then(() => true, error => error.code !== 'UNAVAILABLE'))
    await assert.rejects(put(count), { code: 'OVERLOADED' })
    assert.equal(await notes.get(tp, String(count)), undefined)
    ${RESUME}
    await Promise.all([store, ...strays].map(part => part.close()))`)
})

test('a shard waits for the memory of its next memtable', async () => {
  await runHost(`
    const store = await open({ memtableBytesMax: 2 ** 20 })
    const Real = SharedArrayBuffer
    globalThis.SharedArrayBuffer = new Proxy(Real, {
      construct() {
        throw new RangeError('Array buffer allocation failed')
      },
    })
    // Buffers of flushed memtables would be used again.
    const { MemtableMemory } = await import(
      '${import.meta.resolve('../../../src/main/shard/memtable-memory.js')}'
    )
    MemtableMemory.prototype.giveBack = async () => {}
    const giveBack = () => {
      globalThis.SharedArrayBuffer = Real
    }
    ${PUT}
    await assert.rejects(async () => {
      for (;;) {
        await put(count)
        count++
      }
    }, { code: 'OVERLOADED' })
    ${RESUME}
    await store.close()`)
})

test('the list of members is written when there is a descriptor again', async () => {
  await runHost(`
    const { MemberBook } = await import(
      '${import.meta.resolve('../../../src/main/cluster/member-book.js')}'
    )
    const book = await MemberBook.open('.', [])
    const giveBack = hoard()
    const adopted = book.adopt({ change: 1, members: [] })
    await sleep(50)
    giveBack()
    await Promise.all([adopted, until(() => fs.existsSync('members.json'))])
    assert.equal((await MemberBook.open('.', [])).list.change, 1)`)
})

test('members and a broker that cannot accept or dial connections go on later', async () => {
  const [port, ...ports] = await freePorts(3)
  await runHost(`
    const { connect } = await import('node:net')
    const { once } = await import('node:events')
    const { Broker } = await import('${import.meta.resolve('../../../broker/src/index.js')}')
    const host = '127.0.0.1'
    const broker = await Broker.start({ listen: { host, port: ${port} } })
    const members = ${JSON.stringify(ports)}.map((port, i) => ({ nodeId: i + 1, host, port }))
    const nodes = await Promise.all(members.map(({ nodeId, port }) => open({
      dataDir: 'node' + nodeId,
      cluster: { nodeId, members, listen: { host, port }, replicationFactor: 2 },
    })))
    const put = () => nodes[1].records('notes').put(tp, 'a', Buffer.from('x'))
    await put()

    const spare = [0, 1, 2].map(() => fs.openSync('/dev/null'))
    const giveBack = hoard()
    // A client takes the last descriptor: none is left to accept its connection.
    for (const target of [${port}, ...members.map(member => member.port)]) {
      fs.closeSync(spare.pop())
      const client = connect(target, host).on('error', () => {})
      await new Promise(resolve => client.resume().on('close', resolve).end())
    }
    // The members lose their connection, and cannot dial again.
    for (const handle of process._getActiveHandles()) if (handle.remotePort) handle.destroy()
    await sleep(300)
    giveBack()

    await put()
    const apiVersions = Buffer.from('0000000a0012000000000007ffff', 'hex')
    const client = connect(${port}, host)
    client.write(apiVersions)
    assert.equal((await once(client, 'data'))[0].readInt32BE(4), 7)
    client.destroy()
    await Promise.all([broker, ...nodes].map(part => part.close()))`)
})

test('a block cache that no buffer can hold is refused by its name', {
  skip: constants.MAX_LENGTH > 2 ** 35 && 'this Node has buffers of every allowed size',
}, async context => {
  const dataDir = await temporaryDirectory()
  context.after(() => rm(dataDir, { recursive: true }))
  const options = { dataDir, objectStore: `memory:${dataDir}`, shards: 1 }
  await assert.rejects(Metastore.open({ ...options, blockCacheBytesMax: 2 ** 36 }), {
    code: 'INVALID_REQUEST',
    message: /^blockCacheBytesMax /,
  })
  await (await Metastore.open(options)).close()
})
