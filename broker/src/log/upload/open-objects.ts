/**
 * The objects of a run (shard-log.ts) that are not sealed yet, in the order of their uploads.
 *
 * Invariants
 *  1. A partition's batches are in the order of their offsets.
 *  2. Awaited batches pass a backlog of unsettled ones, in objects at the front.
 *  3. Only the last object takes batches, and the last of those at the front.
 *  4. The work of an object exceeds the option objectBatchesMax by at most that of one batch.
 */
import { clock } from 'waymark/internal'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { EXTENT_ROOM, OBJECT_ROOM } from './commit-room.ts'
import type { ExtentOwner } from './extent-owner.ts'
import { Extent } from './object-body.ts'

/**
 * The work that fits one step of the main thread, in plain batches. Objects share a round only
 * within it. The metastore takes an object in one call, which cannot pause.
 */
export const STEP_WORK_MAX = 12_000
/** A batch that begins an extent counts so many times, and so does one with a producer's row. */
const EXTENT_FACTOR = 5
const PRODUCER_FACTOR = 2

export class OpenObject {
  readonly extents: Map<ExtentOwner, Extent> = new Map()
  readonly begunAt: number = clock.monotonicMs()
  sizeBytes = 0
  /** The room (write-room.ts) that the rows of its commit need. */
  room: number = OBJECT_ROOM
  work = 0
  /** The object takes no further batch. */
  isFull = false
  /** A producer waits for one of its batches. */
  isAwaited = false

  /** The room that one more batch needs. */
  roomFor(log: ExtentOwner, batch: RecordBatch): number {
    return this.extents.has(log)
      ? log.roomFor(batch, false)
      : EXTENT_ROOM + log.roomFor(batch, true)
  }

  workFor({ producerId }: RecordBatch, beginsExtent: boolean): number {
    return (beginsExtent ? EXTENT_FACTOR : 1) * (producerId < 0 ? 1 : PRODUCER_FACTOR)
  }

  add(log: ExtentOwner, batch: RecordBatch, room: number): Extent {
    let extent = this.extents.get(log)
    if (extent === undefined) {
      extent = new Extent(log, batch.baseOffset)
      this.extents.set(log, extent)
    }
    this.work += this.workFor(batch, extent.batches.length === 0)
    extent.add(batch)
    this.room += room
    this.sizeBytes += batch.bytes.length
    return extent
  }
}

export class OpenObjects {
  readonly #writeRoom: number
  readonly #workMax: number
  readonly #objects: OpenObject[] = []
  /** So many of them have passed the others. */
  #frontCount = 0

  constructor(writeRoom: number, workMax: number) {
    this.#writeRoom = writeRoom
    this.#workMax = workMax
  }

  get length(): number {
    return this.#objects.length
  }

  get first(): OpenObject | undefined {
    return this.#objects[0]
  }

  get last(): OpenObject | undefined {
    return this.#objects.at(-1)
  }

  /** A full object waits for its upload. */
  get hasFull(): boolean {
    return this.#objects.length > 1 || this.first?.isFull === true
  }

  /** The size of the first full object, or 0. */
  get fullBytes(): number {
    return this.#objects.find(({ isFull }) => isFull)?.sizeBytes ?? 0
  }

  get hasFullAwaited(): boolean {
    return this.#objects.some(({ isFull, isAwaited }) => isFull && isAwaited)
  }

  shift(): OpenObject | undefined {
    if (this.#frontCount > 0) this.#frontCount--
    return this.#objects.shift()
  }

  #mayPass(log: ExtentOwner): boolean {
    const front = this.#frontCount
    const next = this.#objects[front]
    if (next === undefined || !next.isFull) return false
    return this.#objects.findLastIndex(({ extents }) => extents.has(log)) < front
  }

  add(log: ExtentOwner, batch: RecordBatch, objectBytes: number, isAwaited: boolean): Extent {
    const objects = this.#objects
    const passes = isAwaited && this.#mayPass(log)
    const end = passes ? this.#frontCount : objects.length
    let object: OpenObject | undefined = end > 0 ? objects[end - 1] : undefined
    let room = object?.roomFor(log, batch) ?? 0
    if (object === undefined || object.isFull || object.room + room > this.#writeRoom) {
      if (object !== undefined) object.isFull = true
      object = new OpenObject()
      objects.splice(end, 0, object)
      if (passes) this.#frontCount++
      room = object.roomFor(log, batch)
    }
    const extent = object.add(log, batch, room)
    object.isAwaited ||= isAwaited
    object.isFull = object.sizeBytes >= objectBytes || object.work >= this.#workMax
    return extent
  }
}
