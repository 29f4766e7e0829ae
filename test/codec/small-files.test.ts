/**
 * Goal: checkpoints, leases and claims in the bucket, and node.json, are never misread.
 * Method: golden text, a round trip, and every field missing or wrong.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { isCheckpointName } from '../../src/codec/bucket/bucket-layout.ts'
import {
  type CheckpointFile,
  decodeCheckpoint,
  encodeCheckpoint,
} from '../../src/codec/bucket/checkpoint-file.ts'
import { decodeLease, encodeLease, type LeaseFile } from '../../src/codec/bucket/lease-file.ts'
import {
  decodeClaim,
  decodeNode,
  encodeClaim,
  encodeNode,
  type NodeFile,
  type Opening,
} from '../../src/codec/files/node-file.ts'
import { refusesFile, sealed } from './refuses-file.ts'

const ID = '00112233-4455-6677-8899-aabbccddeeff'
const MANIFEST = { shard: ID, epoch: 3, version: 12 }
const MANIFEST_TEXT = `{"shard":"${ID}","epoch":3,"version":12}`

const CHECKPOINT: CheckpointFile = {
  ...{ name: 'before-upgrade', clusterId: ID, createdAt: 5, expiresAt: null },
  shards: [
    { shard: ID, sequence: 7, manifest: MANIFEST },
    { shard: ID, sequence: 0, manifest: null },
  ],
}
const CHECKPOINT_TEXT =
  `{"format":"waymark-checkpoint","version":1,"name":"before-upgrade","clusterId":"${ID}",` +
  `"createdAt":5,"expiresAt":null,"shards":[{"shard":"${ID}","sequence":7,` +
  `"manifest":${MANIFEST_TEXT}},{"shard":"${ID}","sequence":0,"manifest":null}],` +
  `"checksum":"01b265035f096d0c"}\n`

const LEASE: LeaseFile = { readerId: ID, shard: ID, expiresAt: 9, manifest: MANIFEST }
const LEASE_TEXT =
  `{"format":"waymark-lease","version":1,"readerId":"${ID}","shard":"${ID}","expiresAt":9,` +
  `"manifest":${MANIFEST_TEXT},"checksum":"819f0ecba24ec8c8"}\n`

const OPENING: Opening = { instance: ID, openedAt: 3, place: 'host:/data' }
const OPENING_TEXT = `"instance":"${ID}","openedAt":3,"place":"host:/data"`
const CLAIM_TEXT = `{"format":"waymark-claim","version":1,${OPENING_TEXT},"checksum":"ea713f6b008be720"}\n`
const NODE: NodeFile = {
  ...{ nodeId: 2, claim: OPENING, next: OPENING, openLock: '12-34' },
}
const NODE_TEXT =
  `{"format":"waymark-node","version":1,"nodeId":2,"claim":{${OPENING_TEXT}},` +
  `"next":{${OPENING_TEXT}},"openLock":"12-34","checksum":"ee024afd97098c74"}\n`

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (encoded: Uint8Array): string => new TextDecoder().decode(encoded)

/** All variants of an object with one missing or wrong field, at any depth. */
function spoiled(value: object): object[] {
  const { checksum: _, ...fields } = value as { checksum?: string }
  return spoiledField(fields) as object[]
}

function spoiledField(value: unknown): unknown[] {
  if (typeof value !== 'object' || value === null) return [undefined, {}, '-', -1, 1.5]
  return Object.entries(value).flatMap(([key, field]) =>
    spoiledField(field).map(bad => {
      const copy = Array.isArray(value) ? [...value] : { ...value }
      Object.assign(copy, { [key]: bad })
      return copy
    }),
  )
}

test('a checkpoint has its golden text, and nothing else is taken for one', () => {
  assert.equal(text(encodeCheckpoint(CHECKPOINT)), CHECKPOINT_TEXT)
  assert.deepEqual(decodeCheckpoint(bytes(CHECKPOINT_TEXT), 'the/file'), CHECKPOINT)
  for (const bad of spoiled(JSON.parse(CHECKPOINT_TEXT))) {
    refusesFile(decodeCheckpoint, sealed(bad))
  }
})

test('a lease has its golden text, and nothing else is taken for one', () => {
  assert.equal(text(encodeLease(LEASE)), LEASE_TEXT)
  assert.deepEqual(decodeLease(bytes(LEASE_TEXT), 'the/file'), LEASE)
  const empty = { ...LEASE, manifest: null }
  assert.deepEqual(decodeLease(encodeLease(empty), 'the/file'), empty)
  for (const bad of spoiled(JSON.parse(LEASE_TEXT))) refusesFile(decodeLease, sealed(bad))
})

test('a claim and node.json have their golden text, and nothing else is taken for one', () => {
  assert.equal(text(encodeClaim(OPENING)), CLAIM_TEXT)
  assert.deepEqual(decodeClaim(bytes(CLAIM_TEXT), 'the/file'), OPENING)
  for (const bad of spoiled(JSON.parse(CLAIM_TEXT))) {
    // Any text is a valid place.
    if ((bad as Opening).place !== '-') refusesFile(decodeClaim, sealed(bad))
  }
  assert.equal(text(encodeNode(NODE)), NODE_TEXT)
  assert.deepEqual(decodeNode(bytes(NODE_TEXT), 'the/file'), NODE)
  const closed = { ...NODE, claim: null, next: null, openLock: null }
  assert.deepEqual(decodeNode(encodeNode(closed), 'the/file'), closed)
})

test('the fields that a close adds to node.json have their golden text', () => {
  const floors = [{ shard: 1, sequence: 9, epoch: 3, version: 2 }]
  const closed: NodeFile = { ...NODE, hasNote: true, lastManifest: 'm', lastTail: 't', floors }
  const added =
    ',"hasNote":true,"lastManifest":"m","lastTail":"t",' +
    '"floors":[{"shard":1,"sequence":9,"epoch":3,"version":2}]'
  const [fields] = NODE_TEXT.split(',"checksum"')
  assert.equal(text(encodeNode(closed)).split(',"checksum"')[0], fields + added)
  assert.deepEqual(decodeNode(encodeNode(closed), 'the/file'), closed)
  const bad = { ...JSON.parse(NODE_TEXT), floors: [{ shard: 1 }] }
  refusesFile(decodeNode, sealed(bad))
})

test("a checkpoint's name cannot change the meaning of its key", () => {
  for (const name of ['a', 'before-upgrade_3.1', 'x'.repeat(128)]) assert.ok(isCheckpointName(name))
  for (const name of ['', '.', '..', 'a/b', '-a', 'x'.repeat(129), 'a b', 'ä', 3, null]) {
    assert.ok(!isCheckpointName(name), String(name))
  }
})
