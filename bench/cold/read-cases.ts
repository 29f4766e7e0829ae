/** The cases that read: single lookups, batches, scans, and the memory of many lookups. */

import assert from 'node:assert/strict'
import { ratioOf } from '../harness/statistics.ts'
import { OFFSETS } from './formula.ts'
import { MB, PeakMemory, residentBytesMax } from './limits.ts'
import { type Figures, lookupsOf, PATIENT, randomLookups, type Scene } from './scene.ts'
import type { Cost } from './slow-bucket.ts'

const BATCH = 50
export const LOOKUPS_AT_ONCE = 1000

/** The mean of lookups all over the store, one after the other. */
export async function lookup(scene: Scene): Promise<Figures> {
  await using node = await scene.warmNode()
  const { counted } = lookupsOf(scene.large, scene.isSmall)
  const { gets, bytes, ms } = await node.bucket.costOf(async () => {
    for (const one of counted) await scene.find(node.store, one)
  })
  const { length } = counted
  return { gets: gets / length, kB: bytes / 1000 / length, ms: ms / length }
}

/** One findByOffsets(), and the same lookups as single calls side by side on another node. */
export async function batch(scene: Scene): Promise<Figures> {
  const { formula } = scene
  const lookups = randomLookups(scene.large, BATCH, 3)
  const queries = lookups.map(({ partition, round }) => {
    return { topicPartition: formula.tp(partition), offset: round * OFFSETS }
  })
  await using one = await scene.warmNode()
  const together = await one.bucket.roundTripsOf(async () => {
    const found = await one.store.findByOffsets(queries, PATIENT)
    for (const [i, { partition, round }] of lookups.entries()) {
      formula.expect(found[i], partition, round)
    }
  })
  await using other = await scene.warmNode()
  const single = await other.bucket.roundTripsOf(() =>
    Promise.all(lookups.map(one => scene.find(other.store, one))),
  )
  return {
    roundTrips: together.roundTrips,
    gets: together.gets,
    MB: together.bytes / MB,
    singleRoundTrips: single.roundTrips,
    singleGets: single.gets,
    singleMB: single.bytes / MB,
    bytesRatio: ratioOf(together.bytes, single.bytes),
  }
}

/** All extents of a partition, in each direction on a node of its own. */
export async function scan(scene: Scene): Promise<Figures> {
  const [forward, backward] = [await scanCost(scene, false), await scanCost(scene, true)]
  return {
    forwardGets: forward.gets,
    forwardMB: forward.bytes / MB,
    backwardGets: backward.gets,
    backwardMB: backward.bytes / MB,
    getsRatio: ratioOf(backward.gets, forward.gets),
    bytesRatio: ratioOf(backward.bytes, forward.bytes),
  }
}

async function scanCost(scene: Scene, reverse: boolean): Promise<Cost> {
  const { formula, rounds } = scene.large
  const partition = Math.floor(formula.partitions / 2)
  await using node = await scene.warmNode()
  let count = 0
  const cost = await node.bucket.costOf(async () => {
    for await (const found of node.store.extents(formula.tp(partition), { reverse }, PATIENT)) {
      const round = reverse ? rounds - 1 - count : count
      const { footerPosition, objectSizeBytes } = formula.extent(partition, round)
      formula.expect({ ...found, footerPosition, objectSizeBytes }, partition, round)
      count++
    }
    // A scan's cost includes the gets that it has begun to read ahead.
    await node.bucket.untilQuiet(100)
  })
  assert.equal(count, rounds)
  return cost
}

/** The peak of the whole process, from before the node is opened. */
export async function memory(scene: Scene): Promise<Figures> {
  using peak = new PeakMemory()
  await using node = await scene.restore()
  node.bucket.isSlow = true
  const openMB = peak.bytes() / MB
  const lookups = randomLookups(scene.large, scene.isSmall ? 50 : LOOKUPS_AT_ONCE, 4)
  const { gets, bytes, ms } = await node.bucket.costOf(() =>
    Promise.all(lookups.map(one => scene.find(node.store, one))),
  )
  const limitMB = residentBytesMax(scene.caches, scene.large.extents) / MB
  const peakMB = peak.bytes() / MB
  return { peakMB, limitMB, shareOfLimit: peakMB / limitMB, openMB, gets, MB: bytes / MB, ms }
}
