/** The parts through which a LeaderlessLog reads the bucket. */
import type { ReadReplica } from 'waymark'
import { PieceCache } from '../../log/read/piece-cache.ts'
import type { BufferPool } from '../../memory/buffer-pool.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { Observer } from '../observer.ts'
import { BatchLoader } from './batch-loader.ts'

/** GETs have as much memory as the cache, and at least this much. */
const ROOM_BYTES_MIN = 32 * 1024 * 1024
/** The last eighth is for the pieces that exceed these two shares. */
const NEW_SHARE = 2 / 8
const BACKLOG_SHARE = 5 / 8
const FETCH_SHARE = 2 / 8

export interface ReadParts {
  readonly cache: PieceCache
  readonly loader: BatchLoader
}

interface ReadSetup {
  readonly store: Pick<ReadReplica, 'objects'>
  readonly options: { readonly cacheBytesMax: number }
  readonly observer: Observer
  readonly closing: AbortSignal
}

/** The parts close themselves when `closing` is aborted. */
export function newReadParts(setup: ReadSetup, buffers: BufferPool): ReadParts {
  const { store, options, observer, closing } = setup
  const { counts } = observer
  const roomBytes = Math.max(ROOM_BYTES_MIN, options.cacheBytesMax)
  const room = { newBytes: roomBytes * NEW_SHARE, backlogBytes: roomBytes * BACKLOG_SHARE }
  const cache = new PieceCache(store, options.cacheBytesMax, buffers, counts, room)
  counts.memory.set('new_records', cache.queue.newRecords).set('backlogs', cache.queue.backlogs)
  closing.addEventListener('abort', () =>
    cache.close(new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, 'the log is closed')),
  )
  return { cache, loader: new BatchLoader(cache, observer, roomBytes * FETCH_SHARE) }
}
