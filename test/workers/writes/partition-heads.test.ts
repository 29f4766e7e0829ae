/**
 * Goal: what the worker remembers of partitions never differs from their rows, whatever happens in
 * between: refused requests, truncations, removed topics, more partitions than there is room for.
 * Method: random writes to one Shard, compared with a model after each of them.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { TopicPartition } from '../../../src/api.ts'
import { ByteReader, ByteWriter } from '../../../src/codec/bytes.ts'
import { getDropped } from '../../../src/codec/rows.ts'
import { formatUuid, stampVersion4, UUID_BYTES, uuidBytes } from '../../../src/codec/uuid.ts'
import { checkAddObjects } from '../../../src/main/api/add-objects-request.ts'
import { Router } from '../../../src/main/api/router.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { findPartition } from '../../../src/shared/reads/read.ts'
import { encodeWrite } from '../../../src/shared/writes/parts.ts'
import { WRITE_KIND } from '../../../src/shared/writes/write-kinds.ts'
import { Shard, type ShardOptions } from '../../../src/workers/lsm/shard.ts'
import { PartitionHeads } from '../../../src/workers/writes/partition-heads.ts'
import { Random } from '../../support/random.ts'
import { topicPartition } from '../../support/rows/row-keys.ts'

const TOPICS = 6
const PARTITIONS = 100
const WRITES = 4000

interface Known {
  nextOffset: number
  startOffset: number
  term: number
  extents: { lastOffset: number; sizeBytes: number }[]
}

class World {
  readonly random: Random
  readonly shard: Shard
  readonly router = new Router(1)
  readonly topics: string[]
  readonly known = new Map<string, Known>()
  readonly removed = new Set<string>()
  readonly #out = new ByteWriter()

  constructor(seed: number) {
    this.random = new Random(seed)
    this.topics = Array.from({ length: TOPICS }, () => this.#newId())
    const memtable = new Memtable(new SharedArrayBuffer(32 * 1024 * 1024))
    const options = {
      ...{ shard: 0, uuid: new Uint8Array(UUID_BYTES), memtableBytesMax: 2 ** 30 },
      takeMemtable: () => undefined,
      now: () => 1,
      newId: (into: Uint8Array) => this.#fillId(into),
      onFrozen: () => {},
    }
    this.shard = new Shard(options as unknown as ShardOptions, { id: 1, memtable })
  }

  #fillId(into: Uint8Array): void {
    for (let i = 0; i < UUID_BYTES; i++) into[i] = this.random.below(256)
    stampVersion4(into)
  }

  #newId(): string {
    const id = new Uint8Array(UUID_BYTES)
    this.#fillId(id)
    return formatUuid(id)
  }

  write(write: Uint8Array): ByteReader {
    this.shard.write(new ByteReader(write, 'write'), this.#out.reset())
    return new ByteReader(this.#out.view(), 'answer')
  }

  place(): TopicPartition {
    const topicId = this.topics[this.random.below(TOPICS)]
    return { topicId, partition: this.random.below(PARTITIONS) }
  }

  /** Appends to some partitions; now and then at a wrong offset, or with a term that is too old. */
  append(): void {
    const { random } = this
    const byKey = new Map(
      Array.from({ length: 1 + random.below(4) }, () => this.place()).map(tp => [nameOf(tp), tp]),
    )
    const id = this.write(
      encodeWrite(WRITE_KIND.preregisterObjects, undefined, out => out.varint(1)),
    )
    const objectId = formatUuid(id.raw(UUID_BYTES))
    const parts = [...byKey.values()].map(topicPartition => {
      const known = this.known.get(nameOf(topicPartition))
      const isMisaligned = random.below(10) === 0
      const baseOffset = (known?.nextOffset ?? 0) + (isMisaligned ? 1 : 0)
      const newest = known?.term ?? 0
      const term = random.below(20) === 0 ? Math.max(0, newest - 1) : newest + random.below(2)
      const extent = {
        ...{ topicPartition, baseOffset, lastOffset: baseOffset + random.below(5) },
        ...{ maxTimestamp: 1, position: 0, sizeBytes: 1 + random.below(100) },
      }
      return { known, isMisaligned, term, extent }
    })
    const checked = checkAddObjects(this.router, {
      objects: [
        { objectId, footerPosition: 0, sizeBytes: 1, extents: parts.map(({ extent }) => extent) },
      ],
      terms: parts.map(({ term, extent: { topicPartition, baseOffset } }) => {
        return { topicPartition, terms: [{ term, startOffset: baseOffset }] }
      }),
    })
    const write = encodeWrite(WRITE_KIND.addObjects, undefined, out => checked.put(out, 0))
    const isRefused = parts.some(({ known, isMisaligned, term, extent }) => {
      const isOld = !isMisaligned && term < (known?.term ?? 0)
      return isOld || this.removed.has(extent.topicPartition.topicId)
    })
    if (isRefused) {
      assert.throws(() => this.write(write), { code: 'CONFLICT' })
      return
    }
    const answer = this.write(write)
    for (const { known, isMisaligned, term, extent } of parts) {
      const { topicPartition, baseOffset, lastOffset, sizeBytes } = extent
      if (isMisaligned) {
        assert.equal(getDropped(answer).nextOffset, baseOffset - 1)
        continue
      }
      const extents = [...(known?.extents ?? []), { lastOffset, sizeBytes }]
      const startOffset = known?.startOffset ?? 0
      const next = { nextOffset: lastOffset + 1, startOffset, term, extents }
      this.known.set(nameOf(topicPartition), next)
    }
    assert.equal(answer.remaining, 0)
  }

  truncate(): void {
    const tp = this.place()
    const known = this.known.get(nameOf(tp))
    if (known === undefined) return
    const offset = known.startOffset + this.random.below(known.nextOffset - known.startOffset + 1)
    const { tp: bytes } = this.router.route(tp, '')
    this.write(
      encodeWrite(WRITE_KIND.setStartOffset, undefined, out => out.raw(bytes).varint(offset)),
    )
    known.startOffset = offset
    known.extents = known.extents.filter(({ lastOffset }) => lastOffset >= offset)
  }

  removeTopic(): void {
    const topicId = this.topics[this.random.below(TOPICS)]
    const topic = uuidBytes(topicId)
    const step = encodeWrite(WRITE_KIND.removeTopics, undefined, out => out.raw(topic))
    while (this.write(step).u8() === 0);
    this.removed.add(topicId)
    for (const name of this.known.keys()) if (name.startsWith(topicId)) this.known.delete(name)
  }

  check(tp: TopicPartition): void {
    const view = this.shard.view()
    const row = findPartition(view, this.router.route(tp, '').tp)
    view.release()
    const known = this.known.get(nameOf(tp))
    assert.equal(row?.nextOffset, known?.nextOffset)
    assert.equal(row?.startOffset, known?.startOffset)
    assert.equal(row?.extentCount, known?.extents.length)
    assert.equal(
      row?.sizeBytes,
      known?.extents.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    )
  }
}

function nameOf({ topicId, partition }: TopicPartition): string {
  return `${topicId}/${partition}`
}

for (const seed of [1, 2, 3]) {
  test(`a partition's next append is checked against all writes before it, seed ${seed}`, () => {
    const world = new World(seed)
    for (let i = 0; i < WRITES; i++) {
      const dice = world.random.below(1000)
      if (dice === 0 && world.removed.size < 2) world.removeTopic()
      else if (dice < 100) world.truncate()
      else world.append()
      world.check(world.place())
    }
    for (const topicId of world.topics) {
      for (let partition = 0; partition < PARTITIONS; partition++) {
        world.check({ topicId, partition })
      }
    }
  })
}

test('partitions that are written to in turn soon keep their heads', () => {
  const heads = new PartitionHeads()
  const topic = new Uint8Array(UUID_BYTES).fill(3)
  const partitions = Array.from({ length: 300 }, (_, i) => topicPartition(topic, i))
  const missesOfRound = (): number =>
    partitions.filter(tp => {
      heads.begin()
      const isMissing = heads.find(tp) < 0
      if (isMissing) heads.add(tp)
      return isMissing
    }).length
  const misses = Array.from({ length: 5 }, missesOfRound)
  assert.deepEqual([misses[0], misses[4]], [300, 0])
})
