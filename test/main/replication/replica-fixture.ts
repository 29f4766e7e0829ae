/** A Replica over a log in memory, and a shard whose worker is the test (fake-shard.ts). */

import { encodeManifest, type Manifest } from '../../../src/codec/bucket/manifest.ts'
import { ByteWriter } from '../../../src/codec/bytes.ts'
import { ENTRY_KIND } from '../../../src/main/log/replicated-log.ts'
import type { Entry } from '../../../src/main/raft/entry.ts'
import type { GroupLog } from '../../../src/main/replication/group-log.ts'
import { type GroupNode, Replica } from '../../../src/main/replication/replica.ts'
import { batch, FakeShard, SHARD_UUID } from './fake-shard.ts'

export function manifestOf(fields: Partial<Manifest>): Uint8Array {
  return encodeManifest({
    clusterId: SHARD_UUID,
    shard: SHARD_UUID,
    epoch: 1,
    version: 1,
    parent: null,
    lastSequence: 0,
    lastIndex: 0,
    nextTableId: 1,
    createdAt: 0,
    compactionCursors: [],
    tables: [],
    ...fields,
  })
}

export class ReplicaFixture {
  readonly fake: FakeShard = new FakeShard()
  readonly entries: Entry[] = []
  /** Up to where the log is cut off. */
  cutIndex = 0
  readonly offered: { index: number; manifest: Uint8Array }[] = []
  readonly covered: number[] = []
  readonly leading: boolean[] = []
  /** The visible sequence when this node began to lead. */
  ledFrom: number | undefined
  readonly failures: unknown[] = []
  /** What the shard has proposed; indexes go on behind `entries`. */
  readonly proposed: { kind: number; index: number }[] = []
  readonly replica: Replica
  /** Whether the group has other voters, which confirm that this node leads. */
  hasOthers = false
  /** They answer the newest question. */
  confirm: () => void = () => {}

  constructor(manifest?: Uint8Array, cutIndex = 0) {
    this.cutIndex = cutIndex
    const { fake, entries, offered, covered, leading, failures } = this
    const log = {
      firstIndex: () => this.cutIndex + 1,
      entries: (from: number, to: number) =>
        from <= this.cutIndex
          ? undefined
          : entries.filter(({ index }) => index >= from && index < to),
      offerSnapshot: (index: number, bytes: Uint8Array) => offered.push({ index, manifest: bytes }),
    }
    const node = {
      runTurn: () => {},
      propose: (_: number, kind: number) => {
        const index = (entries.at(-1)?.index ?? this.cutIndex) + this.proposed.length + 1
        this.proposed.push({ kind, index })
        return index
      },
      cut: (_: number, index: number) => covered.push(index),
      resume: () => {},
      isQuorumFull: () => false,
      lastIndex: () => (entries.at(-1)?.index ?? this.cutIndex) + this.proposed.length,
      isAlone: () => !this.hasOthers,
      isOnlyVoter: () => !this.hasOthers,
      readIndex: () =>
        new Promise<number>(resolve => {
          this.confirm = () => resolve(0)
        }),
    } as unknown as GroupNode
    this.replica = new Replica(
      {
        shard: fake.shard,
        log: log as unknown as GroupLog,
        patienceMs: 60_000,
        onTenure: ({ takesWrites: isLeading }) => {
          leading.push(isLeading)
          if (isLeading) this.ledFrom = fake.shard.visibleSequence
        },
        onFailure: error => failures.push(error),
      },
      node,
      manifest,
    )
  }

  /** Appends to the log; nothing is committed by it. */
  append(kind: number, payload: Uint8Array = new Uint8Array(0), term = 1): Entry {
    const index = (this.entries.at(-1)?.index ?? this.cutIndex) + 1
    const entry = { term, index, kind, payload }
    this.entries.push(entry)
    return entry
  }

  /** Appends and commits entries of other nodes: an empty one, rows of these sequences. */
  commit(...sequences: number[]): void {
    const entries = sequences.map(sequence =>
      sequence === 0 ? this.append(0) : this.append(ENTRY_KIND.rows, batch(sequence)),
    )
    this.replica.onCommitted(entries)
  }

  freeze(sequence: number): void {
    const payload = new ByteWriter(8).u64(sequence).take()
    this.replica.onCommitted([this.append(ENTRY_KIND.freeze, payload)])
  }

  /** What the shard has proposed is appended and committed. */
  commitProposed(sequences: readonly number[]): void {
    const entries = this.proposed.map(({ kind }, i) => this.append(kind, batch(sequences[i])))
    this.proposed.length = 0
    this.replica.onCommitted(entries)
  }

  /** This node is elected and ready. */
  async lead(term = 1): Promise<void> {
    this.replica.onRole('leader', term)
    this.replica.onCommitted([this.append(0, new Uint8Array(0), term)])
    await this.fake.work()
    if (!this.fake.shard.isLeading) throw new Error('it does not lead')
  }
}
