/**
 * Goal: one flipped bit anywhere in a stored file is CORRUPTION, and never NEWER_FORMAT.
 * Method: every bit of every file that a small store, a restore and a replica have written. Of the
 * log, only the used part; a flip in its last append looks like a torn write, and is no error here.
 * @slow
 */
import assert from 'node:assert/strict'
import { readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { decodeCheckpoint } from '../../src/codec/bucket/checkpoint-file.ts'
import { decodeCluster } from '../../src/codec/bucket/cluster-file.ts'
import { decodeCommitted } from '../../src/codec/bucket/committed-pointer.ts'
import { decodeLease } from '../../src/codec/bucket/lease-file.ts'
import { decodeManifest } from '../../src/codec/bucket/manifest.ts'
import { decodeOrigin } from '../../src/codec/bucket/origin-file.ts'
import { decodeRetired, encodeRetired } from '../../src/codec/bucket/retired-file.ts'
import { decodeTail } from '../../src/codec/bucket/tail.ts'
import { decodeClaim, decodeNode, decodeReplica } from '../../src/codec/files/node-file.ts'
import { decodeStoredBlock, readTable } from '../../src/codec/table/table-reader.ts'
import { Metastore, ReadReplica } from '../../src/index.ts'
import { scanSegment } from '../../src/main/log/segment-reader.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'

const TP = { topicId: '33333333-3333-4333-8333-333333333333', partition: 0 }

const DECODERS: [RegExp, (bytes: Uint8Array, file: string) => unknown][] = [
  [/cluster\.json$/, decodeCluster],
  [/checkpoint\//, decodeCheckpoint],
  [/committed$/, decodeCommitted],
  [/lease\//, decodeLease],
  [/manifest\//, decodeManifest],
  [/origin\.json$/, decodeOrigin],
  [/retired-/, decodeRetired],
  [/tail\//, decodeTail],
  [/node\/1\.json$/, decodeClaim],
  [/node\.json$/, decodeNode],
  [/replica\.json$/, decodeReplica],
  [/\.sst$/, readWholeTable],
]

function readWholeTable(bytes: Uint8Array, file: string): void {
  const read = (offset: number, length: number): Uint8Array =>
    bytes.subarray(offset, offset + length)
  const { index } = readTable({ sizeBytes: bytes.length, read }, file)
  for (let i = 0; i < index.blockCount; i++) {
    decodeStoredBlock(read(index.offset(i), index.storedBytes(i)), index.rawBytes(i), { file })
  }
}

function forEachFlip(bytes: Uint8Array, check: (where: string) => void): void {
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    bytes[bit >> 3] ^= 1 << (bit & 7)
    check(`bit ${bit}`)
    bytes[bit >> 3] ^= 1 << (bit & 7)
  }
}

async function writeFiles(directory: string): Promise<Map<string, Uint8Array>> {
  const bucket = new TestBucket()
  const places = (name: string) => ({ dataDir: join(directory, name), objectStore: bucket })
  const more = { shards: 1, workers: 1, durability: 'os', garbageIntervalMs: null } as const
  await using source = await Metastore.open({ ...places('source'), ...more })
  const from = { clusterId: source.clusterId }
  await using store = await Metastore.restore({ ...places('store'), ...more, from })
  await source.close()
  await Metastore.retire(places('store'), source.clusterId)
  await store.records('r').put(TP, 'flushed', Uint8Array.of(1))
  await store.checkpoint('kept')
  await store.records('r').put(TP, 'shipped', Uint8Array.of(2))
  await store.shipTail()
  await using _ = await ReadReplica.open({ ...places('replica'), clusterId: store.clusterId })
  const files = new Map<string, Uint8Array>()
  for (const { key } of (await bucket.list('')).objects) {
    files.set(key, (await bucket.get(key)) as Uint8Array)
  }
  const [segment] = (await readdir(join(directory, 'store/log'))).sort()
  for (const name of ['store/node.json', 'replica/replica.json']) {
    files.set(name, await readFile(join(directory, name)))
  }
  return files.set('segment', await readFile(join(directory, 'store/log', segment)))
}

test('every flipped bit of every kind of file is damage', async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const files = await writeFiles(directory)
  for (const [pattern, decode] of DECODERS) {
    const [file, stored] =
      [...files].find(([key]) => pattern.test(key)) ?? assert.fail(`${pattern}`)
    const bytes = Uint8Array.from(stored)
    decode(bytes, file)
    forEachFlip(bytes, where =>
      assert.throws(() => decode(bytes, file), { code: 'CORRUPTION' }, `${file}, ${where}`),
    )
  }
  const segment = files.get('segment') as Uint8Array
  const used = segment.subarray(0, scanSegment(segment, () => {}).end)
  assert.ok(used.length > 0)
  forEachFlip(used, where => assert.doesNotThrow(() => scanSegment(used, () => {}), where))
})

test('the note of a retirement has its golden text', () => {
  const [a, b, c] = ['1', '2', '3'].map(digit => TP.topicId.replaceAll('3', digit))
  const note = { shards: [a], clusterIds: [b], family: [c, a] }
  const golden =
    `{"format":"waymark-retired","version":1,"shards":["${a}"],"clusterIds":["${b}"],` +
    `"family":["${c}","${a}"],"checksum":"d94d81911e91568b"}\n`
  assert.equal(Buffer.from(encodeRetired(note)).toString(), golden)
  assert.deepEqual(decodeRetired(Buffer.from(golden), 'the/file'), note)

  const marked = { ...note, retiredAt: 1, cancelledAt: 2, isByOperator: true, isFinal: true }
  const marks = '"retiredAt":1,"cancelledAt":2,"isByOperator":true,"isFinal":true'
  const text = golden.replace(/"checksum".*/, `${marks},"checksum":"59ac56102cd02179"}`)
  assert.equal(Buffer.from(encodeRetired(marked)).toString(), text)
  assert.deepEqual(decodeRetired(Buffer.from(text), 'the/file'), marked)
})
