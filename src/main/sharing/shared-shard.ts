/**
 * A shard of a shared store, on the owner's thread: publishes its views, its visible sequence and
 * its gate (shared/threads/shard-words.ts).
 *
 * Invariants
 *  1. A view is posted, and its version stored, before a visible sequence that needs it.
 *  2. The gate is open only while a tenure takes writes, and Commit would send one on at once and
 *     acknowledge it without delay. Otherwise writes pass this thread, and meet all its limits.
 *  3. After the gate has closed, the shard is not quiet until this thread has all rows that the
 *     worker took through it.
 *  4. A memtable's memory is used again only when no thread reads a view that has it.
 *  5. Term and lease are published only while the published sequence has all committed rows. They
 *     are withdrawn before a message tells of further commits, or lets another member lead.
 */
import { microtask, sleep } from '../../shared/clock.ts'
import type { ShardWords } from '../../shared/threads/shard-words.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { Leader } from '../shard/not-leading.ts'
import type { ShardSharing } from '../shard/shard-sharing.ts'
import type { Tenure } from '../shard/tenure.ts'
import type { EndedGeneration, ShardFacts } from './messages.ts'
import type { SeatWords } from './seat-words.ts'

/** So often, and with such pauses, a read is waited for. Then the memory is left to the reader. */
const READ_LOOKS = 50
const READ_LOOK_MS = 2

/** The shared store (sharing.ts), as each of its shards uses it. */
export interface Audience {
  readonly isClosing: boolean
  readonly hasEnded: boolean
  readonly seats: readonly SeatWords[]
  /** See TableStore. */
  readonly wholeRoomBytes: number
  sendViews(shard: SharedShard): void
  /** Wakes the threads that wait for a commit, at the end of this turn. */
  wakeSoon(): void
  leaderOf(shard: number): Leader | undefined
  hasReplica(shard: number): boolean
  /** See ClusterShard, also for the next one. */
  leadingTerm(shard: number): number
  leaseEndMs(shard: number): number
}

export class SharedShard implements ShardSharing {
  readonly local: LocalShard
  version = 0
  readonly #words: ShardWords
  readonly #audience: Audience
  #hasChanged = true
  #hasReplica = true
  #abandonedUpTo = 0
  #ended: EndedGeneration | undefined
  #evictions = 0
  /** The first version that has each memtable. */
  readonly #firstVersions = new WeakMap<SharedArrayBuffer, number>()
  /** The newest tenure that has opened the gate, and the numbers of its first and last opening. */
  #tenure: Tenure | undefined
  #firstGate = 0
  #lastGate = 0
  #isOpen = false
  #closings = 0
  #term = 0
  #leaseEndMs = 0

  constructor(local: LocalShard, words: ShardWords, audience: Audience) {
    this.local = local
    this.#words = words
    this.#audience = audience
  }

  // -------------------------------------------------------------- views

  get facts(): ShardFacts {
    const { visibleSequence, generation, rebuilding, snapshotFloor, number } = this.local
    return {
      ...{ visibleSequence, generation, isRebuilding: rebuilding !== undefined, snapshotFloor },
      flushedSequence: this.local.openTables.lastSequence,
      abandonedUpTo: this.#abandonedUpTo,
      ended: this.#ended,
      leader: this.#audience.leaderOf(number),
      hasReplica: this.#hasReplica,
      evictions: this.#evictions,
      wholeRoomBytes: this.#audience.wholeRoomBytes,
    }
  }

  viewChanged(): void {
    if (!this.#hasChanged) microtask(() => this.publish())
    this.#hasChanged = true
  }

  /** Posts the view if it has changed, and stores the visible sequence. */
  publish(): void {
    // The last view stays good, although the shard frees its memory.
    if (this.#audience.hasEnded) return
    const { memtables, visibleSequence, number } = this.local
    const hasReplica = this.#audience.hasReplica(number)
    if (this.#hasChanged || hasReplica !== this.#hasReplica) {
      this.#hasChanged = false
      this.#hasReplica = hasReplica
      this.version++
      for (const { memory } of memtables.newestFirst) {
        if (!this.#firstVersions.has(memory)) this.#firstVersions.set(memory, this.version)
      }
      this.#audience.sendViews(this)
      this.#words.version = this.version
    }
    this.#words.visible = visibleSequence
    this.#audience.wakeSoon()
  }

  /** Invariant 5. Only changes are stored, because each store takes the line from the readers. */
  publishLease(): void {
    const { number } = this.local
    const term = this.#audience.leadingTerm(number)
    const leaseEndMs = term === 0 ? 0 : this.#audience.leaseEndMs(number)
    if (leaseEndMs !== this.#leaseEndMs) this.#words.leaseEndMs = leaseEndMs
    if (term !== this.#term) this.#words.leadingTerm = term
    this.#leaseEndMs = leaseEndMs
    this.#term = term
  }

  fileEvicted(): void {
    this.#evictions++
    this.viewChanged()
  }

  abandon(): void {
    this.#abandonedUpTo = this.#tenure?.sequence ?? 0
    this.viewChanged()
  }

  endGeneration(): void {
    const { generation, visibleSequence } = this.local
    this.#ended = { generation, visible: visibleSequence, proposed: this.#tenure?.sequence ?? 0 }
    this.#abandonedUpTo = 0
    this.viewChanged()
  }

  async isUnread(memtable: SharedArrayBuffer): Promise<boolean> {
    const from = this.#firstVersions.get(memtable)
    if (from === undefined) return true
    this.#firstVersions.delete(memtable)
    // The caller is in the middle of a change, which is published first.
    await Promise.resolve()
    this.publish()
    const [shard, to] = [this.local.number, this.version]
    for (let looks = 0; looks < READ_LOOKS; looks++) {
      if (!this.#audience.seats.some(seat => seat.isReading(shard, from, to))) return true
      await sleep(READ_LOOK_MS, { ref: false })
    }
    return false
  }

  snapshots(): number[] {
    return this.#audience.seats.flatMap(seat => seat.snapshotsOf(this.local.number))
  }

  // -------------------------------------------------------------- the gate

  updateGate(): void {
    const { tenure, commit, failure } = this.local
    const mayOpen = !this.#audience.isClosing && failure === undefined && commit.takesAtOnce
    if (!mayOpen) {
      if (this.#isOpen) this.#closeGate()
      return
    }
    // The worker closes the gate when it has no memtable left.
    if (this.#isOpen && this.#words.gate !== 0) return
    if (tenure !== this.#tenure) this.#firstGate = this.#lastGate + 1
    this.#tenure = tenure
    this.#isOpen = true
    this.#words.gate = ++this.#lastGate
  }

  #closeGate(): void {
    this.#isOpen = false
    this.#words.gate = 0
    this.#closings++
    // It rejects when the node has failed: then nothing is proposed any more.
    const done = (): void => void this.#closings--
    this.local.synced().then(done, done)
  }

  get isQuiet(): boolean {
    return this.#closings === 0
  }

  tenureOf(gate: number): Tenure | undefined {
    return gate >= this.#firstGate ? this.#tenure : undefined
  }
}
