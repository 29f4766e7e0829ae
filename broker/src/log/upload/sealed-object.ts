/** An object between its seal and its commit, and the request that commits such objects. */
import type { Metastore, NewObject } from 'waymark'
import type { Walk } from '../../base/in-slices.ts'
import type { KafkaError } from '../../protocol/errors.ts'
import { type ExtentOwner, termsOf } from './extent-owner.ts'
import { BATCHES_AN_ITEM, type Extent, type ObjectBody } from './object-body.ts'
import { STEP_WORK_MAX } from './open-objects.ts'
import type { Ticket } from './run-ids.ts'

/** One call commits at most so many objects. */
const COMMIT_OBJECTS_MAX = 16
/** Objects share a commit within this work. The metastore takes it in one step. */
const COMMIT_WORK_MAX = 4 * STEP_WORK_MAX

export interface SealedObject {
  readonly ticket: Ticket
  readonly extents: readonly Extent[]
  readonly body: ObjectBody
  readonly room: number
  /** The main thread's work for the object, in plain batches (open-objects.ts). */
  readonly work: number
  /** Resolves with the id, or with why the upload has failed. */
  readonly uploaded: Promise<string | KafkaError>
  /** Set when the upload has succeeded. */
  objectId: string | undefined
}

export type AddRequest = Parameters<Metastore['addObjects']>[0]

/** The first objects that are uploaded and fit one commit, at least one. */
export function nextToCommit(sealed: readonly SealedObject[], writeRoom: number): SealedObject[] {
  const objects = sealed.slice(0, COMMIT_OBJECTS_MAX)
  let [roomLeft, workLeft] = [writeRoom, COMMIT_WORK_MAX]
  const waiting = objects.findIndex(({ objectId, room, work }, i) => {
    roomLeft -= room
    workLeft -= work
    return objectId === undefined || (i > 0 && (roomLeft < 0 || workLeft < 0))
  })
  if (waiting !== -1) objects.length = waiting
  return objects
}

export interface Commit {
  readonly request: AddRequest
  /** The extents of each partition in the request. They follow each other. */
  readonly extents: ReadonlyMap<ExtentOwner, readonly Extent[]>
  /** The extents of dropped partitions. */
  readonly leftOut: readonly Extent[]
}

/** No pause lies between the check that a partition is not dropped and the making of its rows. */
export function* commitOf(objects: readonly SealedObject[]): Walk<Commit> {
  const byLog = yield* byLogOf(objects)
  const leftOut: Extent[] = []
  const terms: AddRequest['terms'] = []
  const records: NonNullable<AddRequest['records']> = []
  for (const [log, extents] of byLog) {
    if (log.dropped !== undefined) {
      byLog.delete(log)
      leftOut.push(...extents)
      continue
    }
    const [{ batches: first }, ...later] = extents
    const batches = later.length === 0 ? first : first.concat(...later.map(one => one.batches))
    terms.push({ topicPartition: log.handle, terms: termsOf(batches) })
    records.push(...log.rowsWith(batches))
    yield 1 + batches.length / BATCHES_AN_ITEM
  }
  const added: NewObject[] = []
  for (const { objectId, extents, body } of objects) {
    const { footerPosition, sizeBytes } = body
    const kept = leftOut.length === 0 ? [...extents] : extents.filter(({ log }) => byLog.has(log))
    if (objectId !== undefined && kept.length > 0) {
      added.push({ objectId, footerPosition, sizeBytes, extents: kept })
    }
  }
  return { request: { objects: added, terms, records }, extents: byLog, leftOut }
}

function* byLogOf(objects: readonly SealedObject[]): Walk<Map<ExtentOwner, Extent[]>> {
  const byLog = new Map<ExtentOwner, Extent[]>()
  for (const { extents } of objects) {
    for (const extent of extents) {
      const group = byLog.get(extent.log)
      if (group === undefined) byLog.set(extent.log, [extent])
      else group.push(extent)
      yield
    }
  }
  return byLog
}
