/** The parts through which a LeaderlessLog reads the bucket. */
import type { ReadReplica } from 'waymark'
import { PieceCache } from '../log/read/piece-cache.ts'
import type { BufferPool } from '../memory/buffer-pool.ts'
import { ExtentLoader } from './extent-loader.ts'
import type { Observer } from './observer.ts'

export interface ReadParts {
  readonly cache: PieceCache
  readonly loader: ExtentLoader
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
  const cache = new PieceCache(store, options.cacheBytesMax, buffers, observer.counts)
  closing.addEventListener('abort', () => cache.close())
  return { cache, loader: new ExtentLoader(cache) }
}
