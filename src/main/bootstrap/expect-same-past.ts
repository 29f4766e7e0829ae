/**
 * After a crash, checks that neither the log nor the bucket was set back, before anything is
 * written to them: the machine to a snapshot, the bucket to a backup, or the log by a power cut
 * with durability 'os'. Otherwise the node would go on from there and delete what is newer.
 */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tableKey } from '../../codec/bucket/bucket-layout.ts'
import type { ClusterFile } from '../../codec/bucket/cluster-file.ts'
import {
  decodeManifest,
  isNewerManifest,
  type Manifest,
  type ManifestName,
} from '../../codec/bucket/manifest.ts'
import { conflict, corruption } from '../../codec/errors.ts'
import { LOG_CONFIGURATION, LOG_ENTRY, LOG_SEGMENT_HEADER } from '../../codec/log/log-format.ts'
import { decodeSegmentHeader, parseSegmentName } from '../../codec/log/segment-header.ts'
import { decodeConfState } from '../../codec/raft/conf-state.ts'
import { decodeGroupBase } from '../../codec/raft/group-base.ts'
import { lastSequenceOf } from '../../codec/row-batch.ts'
import type { NewestNames } from '../../shared/bucket/io-tasks.ts'
import { namingFile } from '../../shared/files/naming-file.ts'
import { judgeLog } from '../log/judge-log.ts'
import { ENTRY_KIND, expectKnownKind } from '../log/replicated-log.ts'
import { scanSegment } from '../log/segment-reader.ts'
import { isOnlyVoter } from '../raft/configuration.ts'
import { CONFIG_KIND } from '../raft/entry.ts'
import type { IoRunner } from '../threads/io-pool.ts'
import type { DataDir } from './data-dir.ts'

/** The newest that the log has of a shard. */
interface Logged {
  epoch: number
  /** The sequence of the last row batch. */
  sequence: number
  manifest: Manifest | null
  /** The log has a change of the shard's voters, or names a voter beside this node. */
  hasOthers: boolean
}

/**
 * @param store the bucket, for messages
 * @throws CONFLICT naming a shard whose newest writes are missing in the log or in the bucket;
 *   CORRUPTION when damage to the log hides them
 */
export async function expectSamePast(
  { path, logDirectory }: DataDir,
  io: IoRunner,
  { shards: uuids, founders }: ClusterFile,
  nodeId: number,
  store: string,
): Promise<void> {
  const isOnlyFounder = founders === undefined || String(founders) === String(nodeId)
  const logged = await readLog(logDirectory, uuids.length, nodeId)
  const shards = logged.map(({ epoch, manifest }, shard) => {
    return { shard: uuids[shard], epoch, flushed: manifest?.lastSequence ?? 0 }
  })
  const found = await io.run({ type: 'newestNames', shards })
  for (const [shard, own] of logged.entries()) {
    // Other voters may have written to the bucket since.
    const newer = isOnlyFounder && !own.hasOthers ? newerInBucket(own, found[shard]) : undefined
    if (newer !== undefined) {
      const badEnd = await judgeLog(logDirectory)
      if (badEnd !== undefined) {
        throw corruption(
          `${badEnd.file}: bad record at ${badEnd.offset}, where a good one was: of shard ` +
            `${shard}, ${store} has ${newer}. The disk has corrupted it, or lost its power with ` +
            "durability 'os'. Metastore.restore() makes a new cluster from the bucket",
          badEnd,
        )
      }
      throw conflict(
        `dataDir ${path} has lost its newest writes: of shard ${shard}, ${store} has ${newer}. ` +
          'Was the machine set back to a snapshot, or did it lose its power with durability ' +
          "'os'? Metastore.restore() makes a new cluster from the bucket, in another dataDir" +
          (founders === undefined ? '' : '. If other members have joined since, replace this node'),
      )
    }
    const { manifest } = own
    if (manifest === null || isReached(found[shard].committed, manifest)) continue
    // The crash may have come before the pointer was moved. But the tables were put before that.
    const keys = manifest.tables.map(tableKey)
    const missing = (await io.run({ type: 'sizes', keys })).indexOf(null)
    if (missing < 0) continue
    // Damage may hide a newer manifest, which needs that table no more.
    await judgeLog(logDirectory)
    throw conflict(
      `${store} has lost its newest objects: dataDir ${path} needs ${keys[missing]} of shard ` +
        `${shard}, which is not there. Is it an older copy of the bucket?`,
    )
  }
}

/** Only reads the segments: recovery would cut off a torn end, or add zeros. */
async function readLog(directory: string, shards: number, nodeId: number): Promise<Logged[]> {
  const logged = Array.from({ length: shards }, (): Logged => {
    return { epoch: 0, sequence: 0, manifest: null, hasOthers: false }
  })
  const noteVoters = (group: number, base: Uint8Array): void => {
    const { configuration } = decodeGroupBase(base, `state of group ${group}`)
    const own = logged[group]
    if (own && !isOnlyVoter(decodeConfState(configuration), nodeId)) own.hasOthers = true
  }
  const names = (await readdir(directory)).filter(name => parseSegmentName(name) !== null)
  for (const name of names.sort()) {
    const path = join(directory, name)
    const bytes = new Uint8Array(await readFile(path).catch(namingFile(path)))
    scanSegment(bytes, record => {
      const { type, kind, group, term, index, payloadStart, payloadBytes } = record
      const payload = bytes.subarray(payloadStart, payloadStart + payloadBytes)
      if (type === LOG_CONFIGURATION) noteVoters(group, payload)
      if (type === LOG_SEGMENT_HEADER) {
        for (const state of decodeSegmentHeader(bytes, record, path).groups) {
          if (state.configuration) noteVoters(state.group, state.configuration.bytes)
        }
      }
      const own = logged[group]
      if (type !== LOG_ENTRY || own === undefined) return
      own.epoch = Math.max(own.epoch, term)
      expectKnownKind(kind, group, index)
      if (kind === CONFIG_KIND) own.hasOthers = true
      if (kind === ENTRY_KIND.rows) own.sequence = lastSequenceOf(payload)
      if (kind !== ENTRY_KIND.manifest) return
      const manifest = decodeManifest(payload, `${name}: manifest of shard ${group}`)
      if (!isReached(own.manifest, manifest)) own.manifest = manifest
    })
  }
  return logged
}

/** Names data of a shard that is in the bucket and not in the log; undefined when none is. */
function newerInBucket(own: Logged, { committed, tail }: NewestNames): string | undefined {
  const last = Math.max(own.sequence, own.manifest?.lastSequence ?? 0)
  if (tail !== null && (tail.epoch > own.epoch || tail.last > last)) {
    return `writes up to ${tail.last}, and the log up to ${last}`
  }
  if (committed === null || isReached(own.manifest, committed)) return undefined
  const text = (name: ManifestName | null): string =>
    name === null ? 'none' : `${name.epoch}-${name.version}`
  return `manifest ${text(committed)}, and the log ${text(own.manifest)}`
}

/** Whether `name` is `goal` or newer. */
function isReached(name: ManifestName | null, goal: ManifestName): boolean {
  return name !== null && !isNewerManifest(goal, name)
}
