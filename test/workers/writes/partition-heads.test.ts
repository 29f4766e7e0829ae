/**
 * Goal: what the worker remembers of partitions never differs from their rows, whatever happens in
 * between: refused requests, truncations, removed topics, more partitions than there is room for.
 * Method: random writes to one Shard, compared with a model after each of them.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { TopicPartition } from '../../../src/api.ts'
import { ByteReader, ByteWriter } from '../../../src/codec/bytes.ts'
import { putU32be } from '../../../src/codec/keys.ts'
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
import { REMOVED_TOPIC_MS } from '../../../src/workers/writes/write-context.ts'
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
  now = 1
  readonly #out = new ByteWriter()

  constructor(seed: number) {
    this.random = new Random(seed)
    this.topics = Array.from({ length: TOPICS }, () => this.#newId())
    const memtable = new Memtable(new SharedArrayBuffer(32 * 1024 * 1024))
    const options = {
      ...{ shard: 0, uuid: new Uint8Array(UUID_BYTES), memtableBytesMax: 2 ** 30 },
      takeMemtable: () => undefined,
      now: () => this.now,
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
  append(places = Array.from({ length: 1 + this.random.below(4) }, () => this.place())): void {
    const { random } = this
    const byKey = new Map(places.map(tp => [nameOf(tp), tp]))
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

  removeTopic(topicId = this.topics[this.random.below(TOPICS)]): void {
    const topic = uuidBytes(topicId)
    const step = encodeWrite(WRITE_KIND.removeTopics, undefined, out => out.raw(topic))
    while (this.write(step).u8() === 0);
    this.removed.add(topicId)
    for (const name of this.known.keys()) if (name.startsWith(topicId)) this.known.delete(name)
  }

  /** The markers of all removed topics expire, so that their ids can be used again. */
  passDay(): void {
    this.now += REMOVED_TOPIC_MS
    this.removed.clear()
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
      if (dice < 3 && world.removed.size < 2) world.removeTopic()
      else if (dice === 3) world.passDay()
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

test('a topic that is removed again loses its heads, also if the clock was set back', () => {
  const world = new World(4)
  const tp = world.place()
  world.removeTopic(tp.topicId)
  world.passDay()
  while (world.known.size === 0) world.append([tp])
  world.now = 1
  world.removeTopic(tp.topicId)
  // It expects CONFLICT.
  world.append([tp])
  world.check(tp)
})

test('the removal of a topic keeps the heads of the others', () => {
  const world = new World(5)
  const tp = { topicId: world.topics[0], partition: 0 }
  while ((world.known.get(nameOf(tp))?.extents.length ?? 0) < 3) world.append([tp])
  const { tp: bytes } = world.router.route(tp, '')
  world.append([tp])
  assert.ok(world.shard.isBeforeEnd(bytes, 0))
  world.removeTopic(world.topics[1])
  assert.ok(world.shard.isBeforeEnd(bytes, 0))
})

/** Looks for each partition as writes of 1000 partitions do. @returns how many had no head */
function missesOf(heads: PartitionHeads, count: number): number {
  const tp = topicPartition(new Uint8Array(UUID_BYTES).fill(3), 0)
  let misses = 0
  for (let partition = 0; partition < count; partition++) {
    if (partition % 1000 === 0) heads.begin()
    putU32be(tp, UUID_BYTES, partition)
    const found = heads.find(tp)
    if (found >= 0) assert.equal(heads.nextOffset(found), partition)
    else {
      misses++
      heads.set(heads.add(tp), partition, 0, 0, 0)
    }
    heads.accept()
  }
  return misses
}

test('the table grows with the partitions, and keeps their heads', () => {
  const heads = new PartitionHeads()
  const [first, second, third] = [1, 2, 3].map(() => missesOf(heads, 50_000))
  // Only the first writes have more partitions than the table has room for.
  assert.ok(first === 50_000 && second < 1100 && third < 10, `${second}, then ${third} misses`)
  assert.ok(heads.memoryBytes <= 50_000 * 256)
})

test('the table takes at most 32 MiB', () => {
  const heads = new PartitionHeads()
  missesOf(heads, 300_000)
  assert.equal(heads.memoryBytes, 32 * 1024 * 1024)
})
