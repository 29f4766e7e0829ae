/**
 * A loader thread: reads, verifies and decompresses the blocks that a calling thread's lookups have
 * missed (shared/tables/load-ring.ts). It does nothing else, so no commit waits for it.
 *
 * A wake-up costs more than a block from the page cache. So one loader works through a batch, and
 * rings the caller seldom. While reads wait for the disk, loaders share the batch instead.
 */
import { readSync } from 'node:fs'
import { workerData } from 'node:worker_threads'
import { WORK_INPUT } from '../codec/hash.ts'
import type { BlockPlace } from '../codec/table/index-page.ts'
import { borrowStoredBlock } from '../codec/table/table-reader.ts'
import { clock } from '../shared/clock.ts'
import { LOAD_SLOTS, type LoaderData, LoadRing } from '../shared/tables/load-ring.ts'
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
    ring.finish(load, readBlock(ring.descriptorOf(load), ring.placeOf(load)))
    untold++
  }
}

function readBlock(descriptor: number, place: BlockPlace): Uint8Array | undefined {
  try {
    // Only the read is timed: decoding is slow too until V8 has optimized it.
    const beganMs = clock.monotonicMs()
    const count = readSync(descriptor, WORK_INPUT, 0, place.storedBytes, place.offset)
    const isSlow = clock.monotonicMs() - beganMs > SLOW_READ_MS
    score = isSlow ? Math.min(score + SLOW_READ_SCORE, SCORE_MAX) : Math.max(score - 1, 0)
    if (count < place.storedBytes) return undefined
    return borrowStoredBlock(WORK_INPUT.subarray(0, count), place.rawBytes, UNNAMED)
  } catch {
    // A hole, damage or a failing disk: the shard's worker meets it too, and has the block fetched.
    return undefined
  }
}

const { ring, doorbell, isHelper } = workerData as LoaderData
run(new LoadRing(ring), Doorbell.ofMain(doorbell), isHelper)
