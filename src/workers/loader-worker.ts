/**
 * A loader thread: reads, verifies and decodes the blocks and packs that a calling thread's lookups
 * have missed (shared/tables/load-ring.ts). It does nothing else, so no commit waits for it.
 *
 * A wake-up costs more than a block from the page cache. So one loader works through a batch, and
 * rings the caller seldom. While reads wait for the disk, loaders share the batch instead.
 */

import { readSync } from 'node:fs'
import { workerData } from 'node:worker_threads'
import { WORK_INPUT } from '../codec/hash.ts'
import type { BlockPlace } from '../codec/table/index-page.ts'
import { findInLonePack, isLonePack } from '../codec/table/pack-lookups.ts'
import { borrowStoredBlock } from '../codec/table/table-reader.ts'
import { clock } from '../shared/clock.ts'
import {
  LOAD_SLOTS,
  type LoaderData,
  LoadRing,
  type PackQuery,
  WHOLE_PACK,
} from '../shared/tables/load-ring.ts'
import { Doorbell } from '../shared/threads/doorbell.ts'

/** In a long batch, the caller takes half of the slots while the loader fills the other half. */
const LOADS_A_RING: number = LOAD_SLOTS / 2
/** A read from the page cache takes a tenth of this, and one from an SSD twice as long. */
const SLOW_READ_MS = 0.06
/**
 * A slow read adds to a score, and a fast one subtracts 1. The disk counts as slow from half of
 * the maximum on, which a few preemptions of the thread do not reach.
 */
const SLOW_READ_SCORE = 4
const SCORE_MAX = 128

const UNNAMED = { file: 'a cached table' }

let score = 0

function run(ring: LoadRing, caller: Doorbell, isHelper: boolean): void {
  let untold = 0
  ring.noteStart()
  for (let seen = ring.bellOf(isHelper); !ring.isStopping; seen = ring.bellOf(isHelper)) {
    const load = ring.take()
    const isDiskSlow = score >= SCORE_MAX / 2
    if (untold > 0 && (load === undefined || isDiskSlow || untold === LOADS_A_RING)) {
      caller.ring()
      untold = 0
    }
    if (load === undefined) {
      ring.sleep(isHelper, seen)
      continue
    }
    if (isDiskSlow && ring.hasLoads) ring.noteDiskSlow()
    const descriptor = ring.descriptorOf(load)
    const place = ring.placeOf(load)
    if ('rawBytes' in place) ring.finish(load, readBlock(descriptor, place))
    else if (place.wanted === WHOLE_PACK) ring.finish(load, readWholePack(descriptor, place))
    else ring.finishPack(load, readPack(descriptor, place))
    untold++
  }
}

function readPack(descriptor: number, pack: PackQuery): boolean {
  if (!read(descriptor, pack.offset, pack.storedBytes)) return false
  return findInLonePack(pack.storedBytes, pack.baseOffset, pack.wanted, Number.POSITIVE_INFINITY)
}

function readWholePack(descriptor: number, pack: PackQuery): Uint8Array | undefined {
  const { offset, storedBytes, baseOffset } = pack
  const isRead = read(descriptor, offset, storedBytes) && isLonePack(storedBytes, baseOffset)
  return isRead ? WORK_INPUT.subarray(0, storedBytes) : undefined
}

function readBlock(descriptor: number, place: BlockPlace): Uint8Array | undefined {
  if (!read(descriptor, place.offset, place.storedBytes)) return undefined
  try {
    return borrowStoredBlock(WORK_INPUT.subarray(0, place.storedBytes), place.rawBytes, UNNAMED)
  } catch {
    // A hole or damage: the shard's worker meets it too, and has the block fetched.
    return undefined
  }
}

/** Reads to the start of WORK_INPUT. @returns false if the file is too short, or the disk fails */
function read(descriptor: number, offset: number, length: number): boolean {
  try {
    // Only the read is timed: decoding is slow too until V8 has optimized it.
    const beganMs = clock.monotonicMs()
    const count = readSync(descriptor, WORK_INPUT, 0, length, offset)
    const isSlow = clock.monotonicMs() - beganMs > SLOW_READ_MS
    score = isSlow ? Math.min(score + SLOW_READ_SCORE, SCORE_MAX) : Math.max(score - 1, 0)
    return count === length
  } catch {
    return false
  }
}

const { ring, doorbell, isHelper } = workerData as LoaderData
run(new LoadRing(ring), Doorbell.ofMain(doorbell), isHelper)
