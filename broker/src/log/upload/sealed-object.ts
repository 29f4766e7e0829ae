/** An object between its seal and its commit, and the request that commits such objects. */
import type { Metastore, NewObject } from 'waymark'
import type { KafkaError } from '../../protocol/errors.ts'
import { type ExtentOwner, termsOf } from './extent-owner.ts'
import type { Extent, ObjectBody } from './object-body.ts'
import { STEP_WORK_MAX } from './open-objects.ts'
import type { Ticket } from './run-ids.ts'

/** One call commits at most so many objects. */
const COMMIT_OBJECTS_MAX = 16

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
  let [roomLeft, workLeft] = [writeRoom, STEP_WORK_MAX]
  const waiting = objects.findIndex(({ objectId, room, work }, i) => {
    roomLeft -= room
    workLeft -= work
    return objectId === undefined || (i > 0 && (roomLeft < 0 || workLeft < 0))
  })
  if (waiting !== -1) objects.length = waiting
  return objects
}

/** @param committed the extents to commit; the objects may also have some of dropped partitions */
export function requestOf(
  objects: readonly SealedObject[],
  committed: ReadonlyMap<ExtentOwner, readonly Extent[]>,
): AddRequest {
  const added: NewObject[] = []
  for (const { objectId, extents, body } of objects) {
    const { footerPosition, sizeBytes } = body
    const kept = extents.filter(({ log }) => committed.has(log))
    if (objectId !== undefined && kept.length > 0) {
      added.push({ objectId, footerPosition, sizeBytes, extents: kept })
    }
  }
  const terms: AddRequest['terms'] = []
  const records: NonNullable<AddRequest['records']> = []
  for (const [log, extents] of committed) {
    const batches = extents.flatMap(extent => extent.batches)
    terms.push({ topicPartition: log.handle, terms: termsOf(batches) })
    records.push(...log.rowsWith(batches))
  }
  return { objects: added, terms, records }
}
