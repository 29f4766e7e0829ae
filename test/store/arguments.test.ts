/**
 * Goal: a wrong argument makes the call reject with a MetastoreError that names the field, never
 * with a TypeError, and never throws.
 * Method: one call for each kind of mistake, on an open store.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { after, before, test } from 'node:test'
import { Metastore, MetastoreError, type ObjectBuilder, type RecordStore } from '../../src/index.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

/** The same methods with arguments of any type. */
type Loose<T> = { [K in keyof T]: (...args: unknown[]) => Promise<unknown> }

const tp = { topicId: '11111111-1111-4111-8111-111111111111', partition: 0 }
const extent = {
  topicPartition: tp,
  baseOffset: 0,
  lastOffset: 9,
  maxTimestamp: 1,
  position: 0,
  sizeBytes: 9,
}

let dataDir: string
let metastore: Metastore
let store: Loose<Metastore>
let records: Loose<RecordStore>
let append: Parameters<Metastore['addObjects']>[0]
before(async () => {
  dataDir = await temporaryDirectory()
  metastore = await Metastore.open({ dataDir, objectStore: 'memory:arguments', shards: 2 })
  store = metastore as unknown as Loose<Metastore>
  records = metastore.records('k') as unknown as Loose<RecordStore>
  const [objectId] = await metastore.preregisterObjects(tp, 1)
  append = {
    objects: [{ objectId, footerPosition: 9, sizeBytes: 9, extents: [extent] }],
    terms: [{ topicPartition: tp, terms: [{ term: 0, startOffset: 0 }] }],
  }
  await metastore.addObjects(append)
})
after(async () => {
  await metastore.close()
  await rm(dataDir, { recursive: true })
})

async function refused(call: () => Promise<unknown>, message: RegExp): Promise<void> {
  await assert.rejects(call(), (error: unknown) => {
    assert.ok(error instanceof MetastoreError, String(error))
    assert.equal(error.code, 'INVALID_REQUEST')
    assert.match(error.message, message)
    return true
  })
}

async function collect(rows: unknown): Promise<void> {
  for await (const _ of rows as AsyncIterable<unknown>);
}

test('unknown fields of options are refused with the nearest known one, and never shown', async () => {
  const misspelt: [call: () => Promise<unknown>, message: RegExp][] = [
    [() => store.findByOffset(tp, 4, { consistancy: 'stale' }), /consistancy .* consistency\?$/],
    [() => store.getOffsets(tp, { Consistency: 'stale' }), /Consistency .* consistency\?$/],
    [() => store.findByOffsets([], { consistancy: 'stale' }), /consistancy .* consistency\?$/],
    [() => store.findByTimestamp(tp, 4, { minOfset: 1 }), /minOfset .* minOffset\?$/],
    [() => store.listExtents(tp, { limt: 1 }), /limt in query; did you mean limit\?$/],
    [() => collect(metastore.extents(tp, { maxOfset: 1 } as object)), /maxOfset .* maxOffset\?$/],
    [
      () => store.addObjects(append, { requestID: 'hunter2' }),
      /^unknown field requestID in options; did you mean requestId\?$/,
    ],
    [() => store.getCompactionInfo([], { consistancy: 1 }), /consistancy .* consistency\?$/],
    [() => store.getLevelingInfo([], { consistancy: 1 }), /consistancy .* consistency\?$/],
    [() => store.validate(tp, { checkStorge: true }), /checkStorge .* checkStorage\?$/],
    [async () => records.getSync(tp, 'key', { snapshots: 1 }), /snapshots .* snapshot\?$/],
    [() => records.get(tp, 'key', { snapshots: 1 }), /snapshots .* snapshot\?$/],
    [() => records.getMany(tp, ['key'], { snapshots: 1 }), /snapshots .* snapshot\?$/],
    [() => collect(records.scan(tp, { gtee: 'a' })), /gtee in range; did you mean gte\?$/],
    [() => collect(records.scan(tp, {}, { consistancy: 1 })), /consistancy .* consistency\?$/],
    [() => store.flush({ shards: 1 }), /shards .* shard\?$/],
    [() => store.compact({ Shard: 1 }), /Shard .* shard\?$/],
    [() => store.collectGarbage({ dryrun: true }), /dryrun .* dryRun\?$/],
    [() => store.checkpoint('name', { ttl: 1 }), /ttl .* ttlMs\?$/],
    [() => store.changeMembers({ added: [] }), /added in change; did you mean add\?$/],
  ]
  for (const [call, message] of misspelt) await refused(call, message)
  await metastore.findByOffset(tp, 4, { consistency: 'stale' })
  await store.findByOffset(tp, 4, { consistency: undefined, other: undefined })
})

test('holes in arrays are refused as undefined elements', async () => {
  const holed = (element: unknown): unknown[] => Object.assign(new Array(2), { 1: element })
  await refused(() => store.findByOffsets(holed({ topicPartition: tp, offset: 0 })), /queries\[0\]/)
  await refused(() => store.getCompactionInfo(new Array(1)), /specs\[0\]/)
  await refused(() => store.getLevelingInfo(new Array(1)), /specs\[0\]/)
  await refused(() => store.removeTopics(new Array(1)), /topicIds\[0\]/)
  await refused(() => store.addObjects({ objects: [], terms: new Array(1) }), /terms\[0\]/)
  await refused(() => store.addObjects({ objects: new Array(1), terms: [] }), /objects\[0\]/)
  await refused(() => store.commitCompaction({ updates: new Array(1) }), /updates\[0\]/)
  await refused(() => records.getMany(tp, holed('key')), /keys\[0\]/)
  await refused(() => records.batch(tp, holed({ type: 'delete', key: 'k' })), /operations\[0\]/)
})

test('bytes that were transferred to another thread are refused', async () => {
  const gone = new Uint8Array([1, 2, 3])
  structuredClone(gone, { transfer: [gone.buffer] })
  await refused(() => records.put(tp, gone, new Uint8Array(1)), /key .* transferred/)
  await refused(() => records.put(tp, 'key', gone), /value .* transferred/)
  await refused(() => records.getMany(tp, ['key', gone]), /keys\[1\] .* transferred/)
  await metastore.records('k').put(tp, new Uint8Array(0), new Uint8Array(0))
})

test('numbers, names and symbols that are none are named', async () => {
  await refused(() => store.findByOffset(tp, 42n), /offset must be .*, not the BigInt 42n$/)
  await refused(() => store.findByOffset(tp, Symbol('x')), /not Symbol\(x\)$/)
  await refused(() => store.findByOffset(tp, 'x'.repeat(1e6)), /a string of 1000000 characters$/)
  await refused(() => store.listExtents(tp, { reverse: 'no' }), /reverse must be a boolean/)
  await refused(() => store.validate(tp, { maxExtents: 0 }), /maxExtents must be .*, not 0$/)
  await refused(() => store.validate(tp, { checkObjects: 1 }), /checkObjects must be a boolean/)
  await refused(() => store.listPartitions('x'), /topicId must be a UUID .*, not "x"$/)
  const builder = metastore.objectBuilder() as unknown as Loose<ObjectBuilder>
  for (const call of [builder.objectFor, builder.newObjectFor]) {
    await refused(() => call.call(builder, { topicId: 'x', partition: 0 }), /topicPartition/)
  }
  for (const call of [builder.finish, builder.abandon, builder.add]) {
    await refused(async () => call.call(builder, Symbol('x'), {}), /objectId Symbol\(x\)/)
  }
})

test('no extent is in a range that ends before it begins', async () => {
  for (const reverse of [false, true]) {
    const page = await metastore.listExtents(tp, { minOffset: 7, maxOffset: 3, reverse })
    assert.deepEqual(page, { extents: [], endOfStream: true })
  }
})
