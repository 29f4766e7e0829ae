/** Writes the tables and manifests of a large store into a bucket, without a single commit. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import {
  clusterKey,
  committedKey,
  manifestKey,
  tableKey,
} from '../../src/codec/bucket/bucket-layout.ts'
import { decodeCluster } from '../../src/codec/bucket/cluster-file.ts'
import { decodeCommitted, encodeCommitted } from '../../src/codec/bucket/committed-pointer.ts'
import type { Manifest, TableDescription } from '../../src/codec/bucket/manifest.ts'
import type { Metastore } from '../../src/index.ts'
import type { TableNaming } from '../../src/shared/bucket/io-tasks.ts'
import { DirectoryObjectStore } from '../../src/shared/bucket/stores/directory-object-store.ts'
import type { FinishedTable } from '../../src/shared/tables/table-output.ts'
import type { Build } from '../harness/build.ts'
import { Formula } from './formula.ts'
import { Rows } from './rows.ts'
import { roundsOf, type Shape } from './shapes.ts'

/** The name of the topic, if a broker has made it. */
export const TOPIC = 'large'
/** The retention.ms of that topic, 50 years: a broker drops nothing until its clock is moved. */
export const RETENTION_MS: number = 50 * 365 * 86_400_000
const TOPIC_ID = '5a1d7c3e-9b42-4f60-8a17-c04e6d2b91f5'
/** More than a row takes in a table. */
const ROW_BYTES = 60

export interface Written {
  readonly clusterId: string
  readonly topicId: string
}

export function formulaOf(shape: Shape, topicId: string): Formula {
  return new Formula(topicId, shape.partitions, shape.shards ?? 1, shape.perObject ?? 50)
}

/** Leaves `folder`/bucket with one cluster, which is to be restored. */
export async function writeStore(folder: string, shape: Shape, build: Build): Promise<Written> {
  const written = await seed(folder, shape, build)
  const formula = formulaOf(shape, written.topicId)
  const { decodeManifest, encodeManifest } = await build.manifest()
  const bucket = new DirectoryObjectStore(join(folder, 'bucket'))
  const read = async <T>(key: string, decode: (bytes: Uint8Array, file: string) => T): Promise<T> =>
    decode((await bucket.get(key)) ?? assert.fail(`the bucket has no ${key}`), key)
  const { shards } = await read(clusterKey(written.clusterId), decodeCluster)
  for (const [number, shard] of shards.entries()) {
    const pointer = await read(committedKey(shard), decodeCommitted)
    const parent = await read(manifestKey(pointer), decodeManifest)
    const tables = await writeTables(bucket, new Rows(formula, number), parent, shape, build)
    const manifest: Manifest = {
      ...parent,
      version: parent.version + 1,
      parent: pointer,
      lastSequence: sequenceOf(parent, roundsOf(shape)),
      nextTableId: parent.nextTableId + tables.length,
      // The seed's keys, of records, follow all others. In level 0 it would hasten a compaction.
      tables: [...tables, ...parent.tables.map(one => ({ ...one, level: shape.runs[0].level }))],
    }
    await bucket.put(manifestKey(manifest), encodeManifest(manifest))
    await bucket.put(committedKey(shard), encodeCommitted(manifest))
  }
  return written
}

/** Lets the build itself create the cluster, with a first manifest in each shard. */
async function seed(folder: string, shape: Shape, build: Build): Promise<Written> {
  const { Metastore } = await build.store()
  const dataDir = join(folder, 'seed')
  const store = await Metastore.open({
    dataDir,
    objectStore: `file:${join(folder, 'bucket')}`,
    shards: shape.shards ?? 1,
    durability: 'os',
    tailIntervalMs: null,
    workers: 1,
  })
  try {
    const topicId = shape.isOfBroker ? await createTopic(store, shape, build) : TOPIC_ID
    // Only a shard that was written to has a manifest.
    const records = store.records('seed')
    for (const { partitions } of formulaOf({ ...shape, perObject: Infinity }, topicId).groups) {
      await records.put({ topicId, partition: partitions[0] }, 'seed', Buffer.of(1))
    }
    await store.flush()
    await store.compact()
    return { clusterId: store.clusterId, topicId }
  } finally {
    await store.close()
    await rm(dataDir, { recursive: true })
  }
}

/** @returns the topic's id */
async function createTopic(metastore: Metastore, shape: Shape, build: Build): Promise<string> {
  const { Broker } = await build.broker()
  // Not at the top: it loads the broker, which other stores do without.
  const { withClient } = await import('../../broker/test/support/wire-client.ts')
  const topic = { partitions: shape.partitions, configs: { 'retention.ms': RETENTION_MS } }
  await using broker = await Broker.start({ metastore, topics: { [TOPIC]: topic } })
  const { topics } = await withClient(broker.address, client =>
    client.call('Metadata', 12, {
      topics: null,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    }),
  )
  return topics.find(({ name }) => name === TOPIC)?.topicId ?? assert.fail('no topic was made')
}

/** @returns the tables, newest run first */
async function writeTables(
  bucket: DirectoryObjectStore,
  rows: Rows,
  parent: Manifest,
  shape: Shape,
  build: Build,
): Promise<TableDescription[]> {
  const { TableOutput } = await build.tableOutput()
  const tables: TableDescription[] = []
  const value = viewOf(rows.value.bytes)
  let first = 0
  for (const { level, rounds } of shape.runs) {
    const naming: TableNaming = {
      shard: parent.shard,
      epoch: parent.epoch,
      firstTableId: parent.nextTableId + tables.length,
      lastTableId: Number.MAX_SAFE_INTEGER,
      compression: 'lz4',
    }
    const expectedBytes = shape.tableBytesMax ?? rounds * shape.partitions * ROW_BYTES
    // Level 0 counts its tables, so a run there stays whole, as after a flush.
    const bytesMax = level === 0 ? undefined : shape.tableBytesMax
    const output = new TableOutput(naming, level, expectedBytes, bytesMax)
    const run: TableDescription[] = []
    const keep = async ({ description, bytes }: FinishedTable): Promise<void> => {
      await bucket.put(tableKey(description), bytes)
      run.push(description)
    }
    let [key, keyView] = [rows.key, viewOf(rows.key)]
    for (const round of rows.of(first, first + rounds)) {
      if (rows.key !== key) [key, keyView] = [rows.key, viewOf(rows.key)]
      const sequence = sequenceOf(parent, round)
      output.add(keyView, key.length, sequence, false, value, 0, rows.value.length)
      if (output.isFull) await output.finish(keep)
    }
    await output.finish(keep)
    tables.unshift(...run)
    first += rounds
  }
  return tables
}

function sequenceOf(seeded: Manifest, round: number): number {
  return seeded.lastSequence + 1 + round
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}
