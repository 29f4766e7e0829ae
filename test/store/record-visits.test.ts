/**
 * Goal: visit() lends the rows that scan() gives, and scan()'s iterator behaves as a generator.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LentRow, Metastore, type MetastoreOptions } from '../../src/index.ts'
import { Dice } from '../support/dice.ts'
import { openStore, TP } from './threads/actor.ts'

const ROWS = 2500
const keyOf = (number: number): string => String(number).padStart(4, '0')
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()
const textOf = (row: LentRow): string =>
  `${text(row.key())}=${text(row.bytes.subarray(row.valueStart, row.valueEnd))}`

/** Two thirds of the rows are in a table. Some values are empty, and some have a long length. */
async function filled(options: Partial<MetastoreOptions> = {}) {
  const own = await openStore({ tailIntervalMs: null, ...options })
  const rows = own.store.records('rows')
  const all = Array.from({ length: ROWS }, (_, i) => ({
    ...{ type: 'put' as const, key: keyOf(i), value: Buffer.from('v'.repeat((i * 7) % 200)) },
  }))
  await rows.batch(TP, all.slice(0, 1700))
  await own.store.flush()
  await rows.batch(TP, all.slice(1700))
  return { ...own, rows, expected: all.map(({ key, value }) => `${key}=${value}`) }
}

for (const readPath of ['auto', 'worker'] as const) {
  test(`visit() gives the rows of a range, over several pages: readPath ${readPath}`, async () => {
    await using own = await filled({ readPath })
    await using attached = await Metastore.attach(own.store.share())
    const { expected } = own
    for (const store of [own.store, attached]) {
      const rows = store.partition(TP.topicId, TP.partition).records('rows')
      for (const [range, wanted] of [
        [{}, expected],
        [{ gt: keyOf(10), lte: keyOf(2100) }, expected.slice(11, 2101)],
        [{ reverse: true, limit: 1001 }, expected.toReversed().slice(0, 1001)],
        [{ gte: 'x' }, []],
      ] as const) {
        const seen: string[] = []
        await rows.visit(range, row => void seen.push(textOf(row)))
        assert.deepEqual(seen, wanted)
      }
    }
  })
}

test('a visit ends at false or an error, and reads its snapshot', async () => {
  await using own = await filled()
  const { rows, expected } = own
  const snapshot = rows.snapshot(TP)
  await rows.delete(TP, keyOf(0))
  const seen: string[] = []
  await rows.visit(TP, {}, row => seen.push(textOf(row)) < 3, { snapshot })
  snapshot.release()
  assert.deepEqual(seen, expected.slice(0, 3))
  await assert.rejects(
    rows.visit(TP, {}, () => assert.fail('mine')),
    /mine/,
  )
  for (const [visitor, message] of [
    [async () => {}, /must not return a promise/],
    [undefined, /visitor must be a function/],
  ] as const) {
    await assert.rejects(rows.visit(TP, {}, visitor as never), { code: 'INVALID_REQUEST', message })
  }
})

test('visits that overlap or nest do not share their memory, and later ones do', async () => {
  await using own = await filled()
  const { rows, expected } = own
  const inner: Promise<void>[] = []
  const visit = async (from: number, isNesting = false): Promise<ArrayBufferLike> => {
    const seen: string[] = []
    let memory!: ArrayBufferLike
    await rows.visit(TP, { gte: keyOf(from), limit: 1200 }, row => {
      if (isNesting && seen.length % 500 === 0) inner.push(visit(900).then(() => {}))
      memory = row.bytes.buffer
      seen.push(textOf(row))
    })
    assert.deepEqual(seen, expected.slice(from, from + 1200))
    return memory
  }
  await visit(0)
  await Promise.all([visit(0, true), visit(5), visit(1300)])
  await Promise.all(inner)
  await visit(0)
  assert.equal(await visit(0), await visit(0))
})

test("calls of a scan's iterator take effect in their order, as those of a generator", async () => {
  await using own = await filled()
  async function* generated() {
    for (const row of own.expected.slice(0, 1010)) yield { key: Buffer.from(row.slice(0, 4)) }
  }
  const outcomesOf = async (rows: AsyncIterable<{ key: Uint8Array }>, seed: number) => {
    const dice = new Dice(seed)
    const iterator = rows[Symbol.asyncIterator]() as AsyncGenerator<{ key: Uint8Array }, unknown>
    const outcomes = []
    const end = dice.pick([0, 1, 5, 999, 1000, 1001, 2000])
    for (let i = 0; i < 1015; i++) {
      const stops =
        i === end && (seed % 2 ? iterator.return('end') : iterator.throw(new Error('no')))
      const outcome = (stops || iterator.next()).then(
        step => (step.done ? `done ${step.value}` : text(step.value.key)),
        error => error.message,
      )
      outcomes.push(outcome)
      if (dice.chance(30)) await outcome
    }
    return await Promise.all(outcomes)
  }
  for (let seed = 1; seed <= 20; seed++) {
    const rows = own.rows.scan(TP, { limit: 1010 })
    assert.equal(Symbol.asyncDispose in rows, Symbol.asyncDispose in generated())
    assert.deepEqual(await outcomesOf(rows, seed), await outcomesOf(generated(), seed), `${seed}`)
  }
})
