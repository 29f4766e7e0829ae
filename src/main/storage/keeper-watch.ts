/**
 * Tells an idle shard when something outside it has made garbage: a checkpoint, lease or relative
 * that kept some is gone or has changed, on whichever node or in whichever process.
 *
 * A shard that keeps no garbage costs no request. One that does lists the folders of its keepers
 * once a turn. All shards of a node share the listing of `cluster/`.
 */
import { CLUSTER_PREFIX } from '../../codec/bucket/bucket-layout.ts'
import { hasRemains, isProbe, type Keeper } from '../../shared/bucket/garbage-tasks.ts'
import { clock } from '../../shared/clock.ts'
import type { IoRunner } from '../threads/io-pool.ts'

/** Shard 0 looks for retired clusters and probes in every so many turns, within these bounds. */
const REMAINS_LOOK = { turns: 50, msMin: 5_000, msMax: 3_600_000 }

/** The listing of `cluster/` that a node's shards share. */
export class ClusterListing {
  readonly #io: IoRunner
  readonly #lastsMs: number
  #last: { readonly at: number; readonly objects: Promise<Keeper[]> } | undefined

  constructor(io: IoRunner, garbageIntervalMs: number | null) {
    this.#io = io
    // Shorter than the interval, so that no shard sees the same listing in two turns.
    this.#lastsMs = (garbageIntervalMs ?? 0) / 2
  }

  /** @param since by the monotonic clock: a listing that began earlier does not do */
  get(since: number): Promise<Keeper[]> {
    const now = clock.monotonicMs()
    if (this.#last === undefined || this.#last.at < Math.max(since, now - this.#lastsMs)) {
      this.#last = { at: now, objects: this.#io.run({ type: 'list', prefix: CLUSTER_PREFIX }) }
    }
    return this.#last.objects
  }
}

export interface WatchContext {
  readonly io: IoRunner
  readonly clusterListing: ClusterListing
  readonly options: { readonly garbageIntervalMs: number | null }
}

export class KeeperWatch {
  /** As the last round has found them. They make no round due while they are unchanged. */
  spentNotes: readonly Keeper[] = []
  readonly #context: WatchContext
  readonly #isFirst: boolean
  #keepers: readonly Keeper[] = []
  /** By the monotonic clock: when the keepers were set, and when `cluster/` was looked at. */
  #setAt = 0
  #lookedAt = 0

  constructor(context: WatchContext, isFirst: boolean) {
    this.#context = context
    this.#isFirst = isFirst
  }

  /** After a complete round. */
  set(keepers: readonly Keeper[]): void {
    this.#keepers = keepers
    this.#setAt = clock.monotonicMs()
    this.#lookedAt = this.#setAt
  }

  get wantsLook(): boolean {
    return this.#keepers.length > 0 || this.#looksForRemains
  }

  /** A cluster may have been restored and retired since the last round, as in a drill. */
  get #looksForRemains(): boolean {
    const { turns, msMin, msMax } = REMAINS_LOOK
    const everyMs = turns * (this.#context.options.garbageIntervalMs ?? msMax)
    const elapsedMs = clock.monotonicMs() - this.#lookedAt
    return this.#isFirst && elapsedMs >= Math.min(msMax, Math.max(msMin, everyMs))
  }

  /** @returns whether a round is needed @throws the error of the bucket */
  async look(): Promise<boolean> {
    const { io, clusterListing } = this.#context
    if (this.#looksForRemains) {
      const listed = await clusterListing.get(this.#setAt)
      if (hasRemains(listed, this.spentNotes) || listed.some(isProbe)) return true
      this.#lookedAt = clock.monotonicMs()
    }
    const keepers = this.#keepers
    for (const prefix of new Set(keepers.map(folderOf))) {
      const objects = await (prefix === CLUSTER_PREFIX
        ? clusterListing.get(this.#setAt)
        : io.run({ type: 'list', prefix }))
      const times = new Map(objects.map(({ key, modifiedAt }) => [key, modifiedAt]))
      const hasChanged = (one: Keeper): boolean =>
        folderOf(one) === prefix && times.get(one.key) !== one.modifiedAt
      if (keepers.some(hasChanged)) return true
    }
    return false
  }
}

function folderOf({ key }: Keeper): string {
  return key.startsWith(CLUSTER_PREFIX) ? CLUSTER_PREFIX : key.slice(0, key.lastIndexOf('/') + 1)
}
