/** Who keeps a cluster on an older data format, by the claims and leases in the bucket. */
import type { DataFormatHolder, MetastoreStatus } from '../../api.ts'
import { claimKey, leasePrefix } from '../../codec/bucket/bucket-layout.ts'
import { LEASE_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import type { ClusterFile } from '../../codec/bucket/cluster-file.ts'
import { decodeClaim } from '../../codec/files/node-file.ts'
import {
  DATA_FORMAT_MAX,
  SHARED_FORMAT,
  UNNAMED,
  VERSION,
  type Writer,
} from '../../codec/versions.ts'
import { readObject } from '../../shared/bucket/bucket-reads.ts'
import { clock } from '../../shared/clock.ts'
import { wantedFormat } from '../options/format-limit.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'

/** A member that is down counts as it ran last, and one that has never started as the oldest. */
export async function holdingMembers(
  io: IoRunner,
  { clusterId }: ClusterFile,
  nodeIds: readonly number[],
): Promise<DataFormatHolder[]> {
  const holders: DataFormatHolder[] = []
  for (const nodeId of nodeIds) {
    const key = claimKey(clusterId, nodeId)
    const claim = await io.run({ type: 'read', key })
    const holder = holderOf(`node ${nodeId}`, claim && decodeClaim(claim, key))
    if (holder !== undefined) holders.push(holder)
  }
  return holders
}

/** A read replica counts while it has a lease on any shard. */
export async function holdingReplicas(
  io: IoRunner,
  { shards }: ClusterFile,
): Promise<DataFormatHolder[]> {
  const holders = new Map<string, DataFormatHolder>()
  const bucket = bucketOf(io)
  for (const shard of shards) {
    for (const key of await bucket.keys(leasePrefix(shard))) {
      const lease = key.endsWith('.json') ? await readObject(bucket, LEASE_OBJECT, key) : null
      if (lease === null || lease.expiresAt < clock.wallMs()) continue
      const holder = holderOf(`read replica ${lease.replicaId ?? lease.readerId}`, lease)
      // The leases of a restarted replica may differ, and the lowest must count.
      if (holder !== undefined) holders.set(`${holder.name} ${holder.dataFormatMax}`, holder)
    }
  }
  return [...holders.values()]
}

function holderOf(name: string, writer: Writer | null): DataFormatHolder | undefined {
  const dataFormatMax = writer?.dataFormatMax ?? UNNAMED.dataFormat
  if (dataFormatMax >= DATA_FORMAT_MAX) return undefined
  return { name, version: writer && (writer.waymarkVersion ?? UNNAMED.version), dataFormatMax }
}

/** False for a member that has never started: it needs no upgrade, and the status reports it. */
export function needsAdvice({ version, clusterId }: DataFormatHolder): boolean {
  return version !== null || clusterId !== undefined
}

/** The notes of `waymark status`. */
export function holderNotes({ dataFormat, dataFormatHolders = [] }: MetastoreStatus): string[] {
  const names = dataFormatHolders
    .filter(needsAdvice)
    .map(holder => `${holder.name} (${reasonOf(holder)})`)
  if (names.length === 0) return []
  // Only a node with sharedObjects lists holders that allow the format before it.
  const sharedObjects = dataFormatHolders.some(
    one => Math.max(dataFormat, one.dataFormatMax) >= SHARED_FORMAT - 1,
  )
  const wanted = wantedFormat({ sharedObjects })
  return [
    `Data format ${dataFormat} is held by ${names.join(', ')}. It rises to ${wanted} ` +
      `when all run ${VERSION} ${conditionsFor(wanted)}, and cannot go back.`,
    ...remediesFor(dataFormatHolders),
  ]
}

/** The options with which a node allows a format. */
export function conditionsFor(dataFormat: number): string {
  return `${dataFormat >= SHARED_FORMAT ? 'with sharedObjects and ' : ''}without dataFormatMax`
}

function reasonOf({ version, dataFormatMax }: DataFormatHolder): string {
  if (version === null) return 'never started, or unreadable'
  if (version !== VERSION) return `release ${version}`
  const limit = `dataFormatMax ${dataFormatMax}`
  return dataFormatMax === SHARED_FORMAT - 1 ? `no sharedObjects, or ${limit}` : limit
}

/** Advice for each holder that is another cluster. */
export function remediesFor(holders: readonly DataFormatHolder[]): string[] {
  return holders
    .flatMap(({ clusterId }) => clusterId ?? [])
    .map(
      id =>
        `Cluster ${id} shares the bucket. If it has stopped permanently, run "waymark retire ` +
        `${id}", or waymark-broker's retire, with the config of a related cluster that stays.`,
    )
}
