/**
 * Those who use a shard's objects from outside: readers that hold a lease, checkpoints, and
 * restores that make a cluster of their own.
 */
import {
  checkpointKey,
  clusterKey,
  committedKey,
  leaseKey,
  manifestKey,
  retiredKey,
  tailOfKey,
} from '../../../src/codec/bucket/bucket-layout.ts'
import { encodeCheckpoint } from '../../../src/codec/bucket/checkpoint-file.ts'
import { encodeCluster } from '../../../src/codec/bucket/cluster-file.ts'
import { decodeCommitted, encodeCommitted } from '../../../src/codec/bucket/committed-pointer.ts'
import { encodeLease } from '../../../src/codec/bucket/lease-file.ts'
import {
  decodeManifest,
  encodeManifest,
  type Manifest,
} from '../../../src/codec/bucket/manifest.ts'
import { encodeRetired } from '../../../src/codec/bucket/retired-file.ts'
import { putOrigin } from '../../../src/main/bootstrap/restore-cluster.ts'
import type { IoResults, IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { runIoTask } from '../../../src/workers/io/run-io-task.ts'
import { clusterOf, keysOf, SimShard } from './sim-shard.ts'
import type { World } from './world.ts'

const HELD_MS = 400

/** The manifest that the pointer names; null before the first one. */
async function readCommitted(bucket: ObjectStore, shard: string): Promise<Manifest | null> {
  for (;;) {
    const pointer = await bucket.get(committedKey(shard))
    if (pointer === null) return null
    const key = manifestKey(decodeCommitted(pointer, 'pointer'))
    const bytes = await bucket.get(key)
    if (bytes !== null) return decodeManifest(bytes, key)
  }
}

/** Puts something that names the committed manifest, until the pointer has not moved meanwhile. */
async function hold(
  bucket: ObjectStore,
  shard: SimShard,
  put: (manifest: Manifest) => Promise<unknown>,
): Promise<Manifest | null> {
  for (;;) {
    const manifest = await readCommitted(bucket, shard.uuid)
    if (manifest === null) return null
    await put(manifest)
    const pointer = await bucket.get(committedKey(shard.uuid))
    const named = pointer === null ? '' : manifestKey(decodeCommitted(pointer, 'pointer'))
    if (named === manifestKey(manifest)) return manifest
  }
}

/** Reads by one manifest after the other, and goes without a word. */
export async function readByLease(world: World, shard: SimShard): Promise<void> {
  const { bucket, dice, store } = world
  const readerId = world.uuid()
  for (let round = dice.whole(1, 3); round > 0; round--) {
    let until = 0
    const manifest = await hold(bucket, shard, held => {
      until = world.now + dice.whole(0, 2 * HELD_MS)
      const lease = { readerId, shard: shard.uuid, expiresAt: until, manifest: held }
      return bucket.put(leaseKey(shard.uuid, readerId), encodeLease(lease))
    })
    if (manifest === null) return
    const tails = [...store.keys].filter(key => {
      const name = tailOfKey(key)
      return name?.shard === shard.uuid && name.last > manifest.lastSequence
    })
    const holder = {
      who: `reader ${readerId} of version ${manifest.version}`,
      keys: [...keysOf(manifest), ...tails, ...shard.objectsAt(manifest.lastSequence)],
      until,
    }
    shard.holders.push(holder)
    while (world.now < until) await world.turn()
  }
}

export async function makeCheckpoint(world: World, shard: SimShard): Promise<void> {
  const { bucket, dice } = world
  let until = 0
  const manifest = await hold(bucket, shard, held => {
    const { clusterId } = shard
    until = world.now + dice.whole(0, 3 * HELD_MS)
    const name = `c-${world.uuid()}`
    const named = { shard: shard.uuid, sequence: held.lastSequence, manifest: held }
    const times = { createdAt: world.now, expiresAt: until }
    const file = encodeCheckpoint({ name, clusterId, ...times, shards: [named] })
    return bucket.put(checkpointKey(clusterId, name), file)
  })
  if (manifest === null) return
  const keys = [...keysOf(manifest), ...shard.objectsAt(manifest.lastSequence)]
  shard.holders.push({ who: `a checkpoint of version ${manifest.version}`, keys, until })
}

/**
 * A new cluster from the newest state, and a part of what came after it, as a restored tail does.
 * @param bucket by steps, or at once when the delay is too short for that
 */
export async function restore(
  world: World,
  bucket: ObjectStore,
  source: SimShard,
  delayMs: number,
): Promise<SimShard | undefined> {
  const ancestor = await readCommitted(bucket, source.uuid)
  if (ancestor === null) return undefined
  const upTo = world.dice.whole(ancestor.lastSequence, source.changes.length)
  const shard = new SimShard(world, world.uuid(), source.changes.slice(0, upTo))
  const { uuid, clusterId } = shard
  const begun = { who: 'a restore under way', until: Number.POSITIVE_INFINITY }
  const holder = { ...begun, keys: [...keysOf(ancestor), ...[...source.objectsAt(upTo)]] }
  if (bucket !== world.store) holder.until = world.now + delayMs
  source.holders.push(holder)
  const io = {
    run: async <T extends IoTask>(task: T): Promise<IoResults[T['type']]> =>
      (await runIoTask(task, {
        ...{ bucket, deadlineMs: 60_000 },
        cacheOf: () => ({ write: async () => false, writeRange: async () => false }),
      })) as IoResults[T['type']],
  }
  const { lastSequence } = ancestor
  await putOrigin(io, uuid, source.uuid, lastSequence)
  await bucket.put(clusterKey(clusterId), encodeCluster(clusterOf(shard)))
  const adopted: Manifest = {
    ...ancestor,
    ...{ clusterId, shard: uuid, epoch: ancestor.epoch + 1, version: ancestor.version + 1 },
    parent: { shard: source.uuid, epoch: ancestor.epoch, version: ancestor.version },
  }
  await bucket.put(manifestKey(adopted), encodeManifest(adopted))
  await bucket.put(committedKey(uuid), encodeCommitted(adopted))
  source.holders = source.holders.filter(one => one !== holder)
  shard.committed = adopted
  shard.epoch = adopted.epoch
  shard.shipped = upTo
  return shard
}

/** The cluster of a shard is gone for good. @param root the shard that all descend from */
export async function retire({ store }: World, shard: SimShard, root: string): Promise<void> {
  const note = { shards: [shard.uuid], clusterIds: [shard.clusterId], family: [root] }
  await store.put(retiredKey(shard.uuid), encodeRetired(note))
  await store.delete([clusterKey(shard.clusterId)])
}
