/**
 * Goal: long reads give in pages what they give in one step, and no page grows with the log.
 * Method: a shard on this thread that counts each page, and may change between two of them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { newerFormat } from '../../../src/codec/errors.ts'
import { LogWalks } from '../../../src/main/api/log-walks.ts'
import { SteppedCalls } from '../../../src/main/base/stepped-calls.ts'
import { type ArgumentsOf, READ_NUMBER, type ReadName } from '../../../src/shared/reads/index.ts'
import { compactObjectsPart } from '../../../src/shared/writes/parts.ts'
import { WRITE_KIND } from '../../../src/shared/writes/write-kinds.ts'
import { CountedShard } from './counted-shard.ts'

/** Extent n has 100 bytes, and the offsets from 10 n on. */
class Log extends CountedShard {
  costs: number[] = []
  /** Called once, after the next page. */
  between: (() => void) | undefined
  lastRead = Number.POSITIVE_INFINITY
  readonly walks = new LogWalks(
    { read: (name, args) => this.#page(name, args) },
    new SteppedCalls(),
  )
  readonly runs = { tp: this.tp, minExtentBytes: 101, maxRangeBytes: 700, minOffset: 0 }
  readonly dirt = { tp: this.tp, tombstoneRemovalBound: 0, minOffset: 0 }
  readonly all = {
    tp: this.tp,
    minOffset: 0,
    maxOffset: 2 ** 52,
    limit: 1e6,
    reverse: false,
    includeObject: false,
  }

  constructor(size: number) {
    super('a memtable')
    this.append(0, size)
  }

  clean(...ranges: [baseOffset: number, lastOffset: number][]): void {
    const update = {
      tp: this.tp,
      expectedEpoch: 0,
      cleanedAt: 1,
      cleanedRanges: ranges.map(([baseOffset, lastOffset]) => {
        return { baseOffset, lastOffset, hasTombstones: false }
      }),
      removedTombstoneRanges: [],
    }
    this.write(WRITE_KIND.commitCompaction, out => {
      compactObjectsPart.put(out, { partitions: [update], objects: [] })
    })
  }

  async pageCosts(call: () => Promise<unknown>): Promise<number[]> {
    this.costs = []
    await call()
    return this.costs
  }

  async #page<N extends ReadName>(name: N, args: ArgumentsOf<N>): Promise<never> {
    const found = READ_NUMBER[name]
    if (found > this.lastRead) throw newerFormat({ format: 'read', found, supported: 19 })
    let result: unknown
    this.costs.push(
      this.costOf(() => {
        result = this.read(name, args)
      }),
    )
    const { between } = this
    this.between = undefined
    between?.()
    return result as never
  }
}

test('pages give the answers of one step, also with a member that has no pages', async () => {
  const log = new Log(4500)
  const { tp, walks } = log
  log.replace(20_000, 21_999)
  log.truncate(1234)
  log.clean([1500, 9004], [9006, 9007], [30_000, 30_999])
  const missing = new Uint8Array(tp.length)
  const runs = [log.runs, { ...log.runs, tp: missing }, { ...log.runs, maxRangeBytes: 1e9 }]
  const dirt = [log.dirt, { ...log.dirt, tp: missing }, log.dirt]
  const { sizeBytes } = log.read('getSize', tp)
  const [info] = log.read('getCompactionInfo', dirt)
  assert.equal('dirtyRatio' in info && info.dirtyRatio, (sizeBytes - 85_000) / sizeBytes)
  for (const lastRead of [Number.POSITIVE_INFINITY, 19]) {
    log.lastRead = lastRead
    assert.deepEqual(await walks.levelingInfos(runs), log.read('getLevelingInfo', runs))
    assert.deepEqual(await walks.compactionInfos(dirt), log.read('getCompactionInfo', dirt))
    for (const bytes of [0, 1, 100, 101, 200_000, 250_000, 250_001, sizeBytes - 100, sizeBytes]) {
      const expected = log.read('getOffsetForBytes', { tp, bytes })
      assert.equal(await walks.offsetForBytes({ tp, bytes }), expected, `${bytes} bytes`)
    }
    const tooMany = walks.offsetForBytes({ tp, bytes: sizeBytes + 1 })
    await assert.rejects(tooMany, { code: 'OUT_OF_RANGE' })
  }
  const later = walks.levelingInfos([{ ...log.runs, minOffset: 1 }])
  await assert.rejects(later, { code: 'NEWER_FORMAT' })
  for (const reverse of [false, true]) {
    for (const limit of [2001, 3999, 4178, 1e6]) {
      const query = { ...log.all, reverse, limit }
      assert.deepEqual(await walks.extents(query), log.read('listExtents', query))
    }
  }
})

test('no page grows with the log, and the cost of a read at one of its ends neither', async () => {
  const measure = async (size: number): Promise<number[]> => {
    const log = new Log(size)
    const { tp, walks } = log
    const costs: number[] = []
    for (const call of [
      () => walks.levelingInfos([log.runs]),
      () => walks.compactionInfos([log.dirt]),
      () => walks.offsetForBytes({ tp, bytes: size * 50 }),
      () => walks.extents(log.all),
    ]) {
      costs.push(Math.max(...(await log.pageCosts(call))))
    }
    const minOffset = (size - 100) * 10
    for (const call of [
      () => walks.levelingInfos([{ ...log.runs, minOffset }]),
      () => walks.compactionInfos([{ ...log.dirt, minOffset }]),
      () => walks.offsetForBytes({ tp, bytes: (size - 100) * 100 }),
      () => walks.offsetForBytes({ tp, bytes: 100 * 100 }),
      () => {
        log.clean([0, minOffset - 1])
        return walks.compactionInfos([log.dirt])
      },
    ]) {
      costs.push((await log.pageCosts(call)).reduce((sum, cost) => sum + cost))
    }
    return costs
  }
  const [small, large] = [await measure(2000), await measure(20_000)]
  for (const [i, cost] of large.entries()) assert.ok(cost <= 1.1 * small[i], `${small}; ${large}`)
})

test('what changes between two pages leads to no answer that never was right', async () => {
  const log = new Log(4500)
  const { tp, walks } = log
  log.between = () => log.append(4500, 50)
  assert.equal(await walks.offsetForBytes({ tp, bytes: 300_000 }), 15_000)
  // The extents around the end of the first page become one.
  log.between = () => log.replace(9000, 10_999)
  assert.equal(await walks.offsetForBytes({ tp, bytes: 300_000 }), 15_500)
  log.between = () => log.replace(11_000, 12_999)
  const [info] = await walks.levelingInfos([log.runs])
  assert.ok('ranges' in info && info.ranges.at(-1)?.lastOffset === 45_499)
  assert.ok(info.ranges.slice(1).every((one, i) => one.baseOffset > info.ranges[i].lastOffset))
  log.between = () => log.replace(23_000, 24_999)
  assert.deepEqual(await walks.extents(log.all), log.read('listExtents', log.all))
  log.between = () => log.truncate(40_000)
  assert.equal(await walks.offsetForBytes({ tp, bytes: 150_000 }), 40_000)
})
