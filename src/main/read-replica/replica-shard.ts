/** A shard of a read replica, as the API uses it. */
import type { ReadOptions } from '../../api.ts'
import { tableOfKey } from '../../codec/bucket/bucket-layout.ts'
import { type CorruptionPlace, invalidRequest, MetastoreError } from '../../codec/errors.ts'
import type { ArgumentsOf, ReadName, ResultOf } from '../../shared/reads/index.ts'
import type { ApiShard } from '../api/router.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { LogWatcher } from '../shard/watch-index.ts'
import type { CallLimits } from '../threads/call-limits.ts'

export class ReplicaShard implements ApiShard {
  readonly local: LocalShard

  constructor(local: LocalShard, refresh: () => Promise<void>) {
    this.local = local
    // A table is missing when its lease has expired. A newer manifest no longer names it.
    const askWorker = local.reads.workerRoute
    local.reads.workerRoute = async (...read) => {
      try {
        return await askWorker(...read)
      } catch (error) {
        if (!isAboutTable(error)) throw error
      }
      // When it fails, the second read says what is missing.
      await refresh().catch(() => {})
      return await askWorker(...read)
    }
  }

  async read<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence?: number,
    _?: ReadOptions['consistency'],
    limits?: CallLimits,
  ): Promise<ResultOf<N>> {
    limits?.expectGoing()
    return this.local.here.read(name, args, sequence, undefined, limits)
  }

  /** All reads of a read replica are stale. */
  isCurrent(): boolean {
    return true
  }

  readSync<N extends ReadName>(name: N, args: ArgumentsOf<N>, sequence?: number): ResultOf<N> {
    return this.local.here.readSync(name, args, sequence)
  }

  /** A new manifest often comes before the changes in it: a watch would end again and again. */
  watch(): never {
    throw invalidRequest('a read replica cannot watch records; the nodes of its cluster can')
  }

  watchLogs(watcher: LogWatcher): void {
    this.local.logWatches.add(watcher)
  }

  unwatchLogs(watcher: LogWatcher): void {
    this.local.logWatches.remove(watcher)
  }

  /** A read replica has all shards. */
  expectReplica(): void {}

  hasReplica(): boolean {
    return true
  }

  async barrier(): Promise<'stale'> {
    return 'stale'
  }

  write(): Promise<never> {
    const message = 'a read replica takes no writes; its cluster does'
    return Promise.reject(new MetastoreError('READ_ONLY', message))
  }
}

function isAboutTable(error: unknown): boolean {
  if (!(error instanceof MetastoreError)) return false
  if (error.code !== 'CORRUPTION' && error.code !== 'UNAVAILABLE') return false
  const { file } = (error.details ?? {}) as CorruptionPlace
  return file !== undefined && tableOfKey(file) !== undefined
}
