/**
 * Goal: work in steps goes on where it ended, so that ten times the rows cost ten times as much.
 * Method: counts of rows visited and blocks read, for all steps together and for the dearest one.
 * @slow
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { ByteReader, ByteWriter } from '../../../src/codec/bytes.ts'
import { formatUuid, UUID_BYTES } from '../../../src/codec/uuid.ts'
import { ALL_IDS } from '../../../src/main/storage/id-ranges.ts'
import { encodeWrite } from '../../../src/shared/writes/parts.ts'
import { WRITE_KIND } from '../../../src/shared/writes/write-kinds.ts'
import { REMOVED_TOPIC_MS } from '../../../src/workers/writes/write-context.ts'
import { assertSameCosts, CountedShard, namesOf } from './counted-shard.ts'

/** The cost of the dearest step. @param step returns whether it was the last one */
function dearestStep(shard: CountedShard, step: () => boolean): number {
  let dearest = 0
  for (let isDone = false; !isDone; ) {
    const cost = shard.costOf(() => {
      isDone = step()
    })
    dearest = Math.max(dearest, cost)
  }
  return dearest
}

function recordsLeft(shard: CountedShard): number {
  return shard.scan({ reverse: false }).length
}

for (const home of ['a memtable', 'a table'] as const) {
  describe(`in ${home}, a step costs the same however many came before it:`, () => {
    test('removeTopics() of records', () => {
      assertSameCosts(1500, size => {
        const shard = new CountedShard(home)
        shard.change(namesOf('k', size), 'x')
        shard.settle()
        const step = dearestStep(shard, () => shard.removeStep())
        assert.equal(recordsLeft(shard), 0)
        return { step, 'a second call': shard.costOf(() => assert.ok(shard.removeStep())) }
      })
    })

    test('setStartOffset() and removeTopics() of a long log', () => {
      assertSameCosts(1000, size => {
        const shard = new CountedShard(home)
        shard.append(0, size + 1000)
        shard.settle()
        const put = (out: ByteWriter) => out.raw(shard.tp).varint(size * 10)
        const truncate = () => shard.write(WRITE_KIND.setStartOffset, put).u8() === 1
        const setStartOffset = dearestStep(shard, truncate)
        return { setStartOffset, removeTopics: dearestStep(shard, () => shard.removeStep()) }
      })
    })

    test('the search for garbage among forgotten objects', () => {
      assertSameCosts(300, size => {
        const shard = new CountedShard(home)
        const ids = shard.write(WRITE_KIND.preregisterObjects, out => out.varint(size + 1))
        const gone = ids.raw(size * UUID_BYTES)
        shard.write(WRITE_KIND.expireObjects, out => out.varint(1).raw(gone))
        shard.write(WRITE_KIND.forgetObjects, out => out.raw(gone))
        shard.settle()
        const unused: string[] = []
        let [[first, last]] = ALL_IDS
        const page = dearestStep(shard, () => {
          const query = { ranges: [{ first, last }], isInUse: false, fromSequence: 0 }
          const { objects, next } = shard.read('scanCollectable', query)
          unused.push(...objects.map(({ objectId }) => objectId))
          first = next ?? last
          return next === undefined
        })
        assert.deepEqual(unused, [formatUuid(ids.raw(UUID_BYTES))])
        return { page }
      })
    })
  })
}

test('a step of removeTopics() does not pass the partitions that are gone', () => {
  assertSameCosts(500, size => {
    const shard = new CountedShard('a memtable')
    for (let partition = 0; partition < size; partition++) shard.append(0, 1, partition)
    const step = dearestStep(shard, () => shard.removeStep())
    assert.deepEqual(shard.read('listPartitions', shard.tp.subarray(0, UUID_BYTES)), [])
    return { step }
  })
})

describe('removeTopics() begins at the first row again', () => {
  const begun = (): CountedShard => {
    const shard = new CountedShard('a memtable')
    shard.change(namesOf('k', 1500), 'x')
    assert.equal(shard.removeStep(), false)
    return shard
  }

  test('when the topic has taken writes since', () => {
    const shard = begun()
    shard.now += REMOVED_TOPIC_MS
    shard.change(['a'], 'x')
    // Even if the clock is set back, and the old marker counts again.
    shard.now -= REMOVED_TOPIC_MS
    while (!shard.removeStep());
    assert.equal(recordsLeft(shard), 0)
  })

  test('when another leader has written since', () => {
    const [shard, leader] = [begun(), begun()]
    leader.now += REMOVED_TOPIC_MS
    leader.change(['a'], 'x')
    const batch = leader.lastBatch ?? assert.fail('no batch')
    assert.ok(shard.shard.apply(batch, 0, batch.length))
    while (!shard.removeStep());
    assert.equal(recordsLeft(shard), 0)
  })

  test('when its last step was refused', () => {
    const shard = new CountedShard('a memtable')
    shard.change(namesOf('k', 1500), 'x')
    const write = encodeWrite(WRITE_KIND.removeTopics, undefined, out => {
      out.raw(shard.tp.subarray(0, UUID_BYTES))
    })
    const failing = new ByteWriter()
    failing.u8 = () => assert.fail('no room for the answer')
    assert.throws(() => shard.shard.write(new ByteReader(write, 'write'), failing), /no room/)
    shard.change(['z'], 'x')
    while (!shard.removeStep());
    assert.equal(recordsLeft(shard), 0)
  })
})
