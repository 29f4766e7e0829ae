/**
 * Reads that may pass any number of rows. On a worker such a read pauses after each page, so that
 * other calls go on. Meanwhile it is parked with its view (workers/parked-requests.ts). So all
 * pages see one state, whichever node or thread has asked, and whoever flushes.
 *
 * Invariants
 *  1. A page changes the read's progress only by steps that are complete: a miss loses none.
 *  2. The progress has no bytes of the arguments, which are in the ring during the first run.
 */
import { rowVisits } from '../memtable/row-visits.ts'
import type { ShardView } from '../view/shard-view.ts'

/** Other calls of the worker wait while it reads a page. */
const PAGE_ROWS = 1000

/** Thrown after a page. Run the read again with the same view: it goes on where it was. */
export class Pause {}

/**
 * @param begin makes the progress of a read that has not begun
 * @param page goes on until `isOver`, or to the end. Returns whether the read is complete
 * @throws Pause, if the view allows that
 */
export function inPages<Progress>(
  view: ShardView,
  begin: () => Progress,
  page: (progress: Progress, isOver: () => boolean) => boolean,
): Progress {
  view.longRead ??= { progress: begin() }
  const progress = view.longRead.progress as Progress
  for (;;) {
    if (page(progress, view.mayPause ? endOfPage() : () => false)) break
    if (view.mayPause) throw new Pause()
  }
  view.longRead = undefined
  return progress
}

/**
 * The seek at the start of a page may pass many rows that were written after the view. The page
 * then reads as many again: else each page would repeat that seek for a single row.
 */
function endOfPage(): () => boolean {
  const start = rowVisits.count
  let endsAt: number | undefined
  return () => {
    endsAt ??= rowVisits.count + Math.max(PAGE_ROWS, rowVisits.count - start)
    return rowVisits.count >= endsAt
  }
}
