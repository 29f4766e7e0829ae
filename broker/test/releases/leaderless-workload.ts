/** The batches that a release stores through a LeaderlessLog, before and after a split. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Metastore, MetastoreOptions, TopicPartition } from 'waymark'
import type { LeaderlessLog } from 'waymark/leaderless'
import { COMMAND, type LogRelease } from '../../../test/releases/release-builds.ts'
import { optionsIn } from '../../../test/releases/stores.ts'
import { atSequence, delivered } from '../leaderless/log-kit.ts'

export const TOPIC_ID = '00112233-4455-4677-8899-aabbccddeeff'
export const PARTITIONS: readonly TopicPartition[] = Array.from({ length: 8 }, (_, partition) => ({
  topicId: TOPIC_ID,
  partition,
}))
/** The records of each partition in the source, and in the split. */
export const SOURCE_END = 6
export const SPLIT_END = 8
const LEADER_EPOCH_AT = 12
/** The producer must outlast the age of the stored data, since commands use the real clock. */
const CENTURY_MS = 36_500 * 86_400_000

export function sharingIn(directory: string, dataDir: string): MetastoreOptions {
  return { ...optionsIn(directory, dataDir), sharedObjects: true, producerTtlMs: CENTURY_MS }
}

/** The batch of an idempotent producer for an offset. Clients differ in their leader epoch. */
export function batchAt({ partition }: TopicPartition, offset: number): Buffer {
  const batch = atSequence(offset, `${partition}-${offset}`)
  batch.writeInt32BE(offset % 2 === 0 ? 0 : -1, LEADER_EPOCH_AT)
  return batch
}

/** The result of readAll() for the batches below an offset. */
export function wordsBelow({ partition }: TopicPartition, length: number): string {
  return Array.from({ length }, (_, offset) => `${offset}:${partition}-${offset}`).join(' ')
}

/** The batches of one offset share an object. */
export async function produceRange(log: LeaderlessLog, from: number, end: number): Promise<void> {
  for (let offset = from; offset < end; offset++) {
    const all = await Promise.all(PARTITIONS.map(tp => delivered(log, tp, batchAt(tp, offset))))
    assert.deepEqual(new Set(all), new Set([offset]))
  }
}

/** Runs the release's command in the directory, with the config of one of its dataDirs. */
export function runCommand(
  { checkout }: LogRelease,
  directory: string,
  dataDir: string,
  words: string,
): void {
  const config = join(directory, 'config.json')
  writeFileSync(config, JSON.stringify(sharingIn(directory, dataDir)))
  const args = [join(checkout, COMMAND), ...words.split(' '), '-c', config]
  execFileSync(process.execPath, args, { cwd: directory, stdio: 'pipe', timeout: 120_000 })
  rmSync(config)
}

/** Leaves merged extents, shared objects of both clusters, and the split open. */
export async function writeSplitLog(
  release: LogRelease,
  directory: string,
): Promise<{ sourceId: string; split: Metastore }> {
  const source = await release.Metastore.open({ ...sharingIn(directory, 'source'), shards: 2 })
  const log = new release.LeaderlessLog(source, { uploadIntervalMs: 20 })
  await produceRange(log, 0, SOURCE_END - 2)
  assert.ok((await log.maintain([{ topicId: TOPIC_ID }])).writtenObjects > 0)
  await produceRange(log, SOURCE_END - 2, SOURCE_END)
  await log.close()
  await source.flush()
  await source.close()

  runCommand(release, directory, 'source', 'dump rows.ndjson')
  runCommand(release, directory, 'node', 'load rows.ndjson --split 2')
  const split = await release.Metastore.open({
    ...sharingIn(directory, 'node'),
    tailIntervalMs: 100,
  })
  await using next = new release.LeaderlessLog(split, { uploadIntervalMs: 20 })
  await produceRange(next, SOURCE_END, SPLIT_END)
  return { sourceId: source.clusterId, split }
}
