/** The dependencies of the uploader and its committer, in a LeaderlessLog and in the broker. */
import type { LongWork } from '../../base/long-work.ts'
import type { PieceCache } from '../../log/read/piece-cache.ts'
import type { Uploads } from '../../log/upload/uploads.ts'
import type { MemoryBudget } from '../../network/memory-budget.ts'
import type { BatchLoader } from '../fetch/batch-loader.ts'
import type { LogParts, WritableStore } from '../parts.ts'

export interface UploadParts extends Pick<LogParts, 'observer' | 'closing' | 'deadline'> {
  readonly store: WritableStore
  readonly options: { readonly objectBytesMax: number }
  readonly cache: PieceCache
  readonly loader: Pick<BatchLoader, 'search'>
  readonly longWork: Pick<LongWork, 'run'>
  /** The budget in which objects count during their upload, beside their batches. */
  readonly memory?: () => MemoryBudget | undefined
}

/** The link to the bucket. The broker's is shared with its topics that have leaders. */
export type Link = Pick<Uploads, 'backlog' | 'interval' | 'queue' | 'gatheredBytes' | 'begin'>
