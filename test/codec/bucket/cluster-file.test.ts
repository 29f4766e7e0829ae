/**
 * Goal: a cluster's identity is written once and for all, and never misread.
 * Method: golden text, a round trip by property, and every field missing or wrong.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import fc from 'fast-check'
import {
  type ClusterFile,
  decodeCluster,
  encodeCluster,
} from '../../../src/codec/bucket/cluster-file.ts'
import { refusesFile, sealed } from '../refuses-file.ts'

const ID = '00112233-4455-6677-8899-aabbccddeeff'
const SHARDS = ['11111111-2222-4333-8444-555555555555', '66666666-7777-4888-9999-aaaaaaaaaaaa']
const CLUSTER: ClusterFile = { clusterId: ID, hashing: 'murmur2', shards: SHARDS, createdAt: 7 }
const GOLDEN =
  `{"format":"waymark-cluster","version":1,"clusterId":"${ID}","hashing":"murmur2",` +
  `"shards":["${SHARDS[0]}","${SHARDS[1]}"],"createdAt":7,"checksum":"fba532ac525ee7e7"}\n`

test('the founders of a cluster of several are in its text', () => {
  const several = { ...CLUSTER, founders: [1, 2, 30] }
  assert.deepEqual(decodeCluster(encodeCluster(several), 'the/file'), several)
  for (const founders of [[], [0], ['a'], 7]) {
    const bad = { format: 'waymark-cluster', version: 1, ...several, founders }
    refusesFile(decodeCluster, sealed(bad), 'founders')
  }
})

test('a cluster has its golden text', () => {
  assert.equal(new TextDecoder().decode(encodeCluster(CLUSTER)), GOLDEN)
  assert.deepEqual(decodeCluster(Buffer.from(GOLDEN), 'the/file'), CLUSTER)
})

test('a split cluster has its golden text', () => {
  const split = { ...CLUSTER, dataFormat: 5, sharedUpTo: ID, founders: [1] }
  const golden =
    `{"format":"waymark-cluster","version":1,"dataFormat":5,"clusterId":"${ID}",` +
    `"hashing":"murmur2","shards":["${SHARDS[0]}","${SHARDS[1]}"],"createdAt":7,` +
    `"sharedUpTo":"${ID}","founders":[1],"checksum":"fd4d2237ecabd07f"}\n`
  assert.equal(new TextDecoder().decode(encodeCluster(split)), golden)
  assert.deepEqual(decodeCluster(Buffer.from(golden), 'the/file'), split)
})

test('the same cluster has the same bytes, whatever the order of its fields', () => {
  const { clusterId, hashing, shards, createdAt } = CLUSTER
  const other = { founders: undefined, createdAt, shards, hashing, clusterId }
  assert.deepEqual(encodeCluster(other as unknown as ClusterFile), encodeCluster(CLUSTER))
})

test('every cluster comes back', () => {
  const shards = fc.array(fc.uuid(), { minLength: 1, maxLength: 20 })
  fc.assert(
    fc.property(fc.uuid(), shards, fc.maxSafeNat(), (clusterId, uuids, createdAt) => {
      const cluster: ClusterFile = { clusterId, hashing: 'murmur2', shards: uuids, createdAt }
      assert.deepEqual(decodeCluster(encodeCluster(cluster), 'the/file'), cluster)
    }),
  )
})

test('a field that is missing or wrong is CORRUPTION naming the file and the field', () => {
  const good = { format: 'waymark-cluster', version: 1, ...CLUSTER }
  const bad: Record<string, unknown[]> = {
    format: [undefined, 'waymark-committed', 1],
    version: [undefined, 0, '1'],
    clusterId: [undefined, 'x', ID.toUpperCase(), 5],
    sharedUpTo: ['x', null, ID.toUpperCase()],
    hashing: [undefined, 'crc32', ''],
    shards: [undefined, [], 'x', {}, [SHARDS[0], 'x'], [null], Array(1025).fill(ID)],
    createdAt: [undefined, '7', 1.5, null, 2 ** 53],
  }
  for (const [field, values] of Object.entries(bad)) {
    for (const value of values) {
      refusesFile(decodeCluster, sealed({ ...good, [field]: value }), field)
    }
  }
})
