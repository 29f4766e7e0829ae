/** Random overlapping transactions in one partition, beside a plain list of their records. */
import assert from 'node:assert/strict'
import type { Dice } from '../../../test/support/dice.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import { endOf, send } from '../cluster/calls.ts'
import { randomRecords, tableOf } from '../compaction/support.ts'
import { CODECS } from '../compressors.ts'
import { until, withClient } from '../support/wire-client.ts'
import { type Entry, type Place, readCommitted, Writer } from './writer.ts'

const WRITERS = 4
const LARGE_ANSWER_BYTES = 1024 * 1024

interface Transaction {
  state: 'open' | 'committed' | 'aborted'
}

export class RandomHistory {
  /** The log's first offset. A test that deletes records moves it. */
  start = 0
  /** A tenth of the batches gets a value of this length. */
  longValueBytes = 0
  readonly #dice: Dice
  readonly #isCompacted: boolean
  readonly #written: { readonly entry: Entry; readonly transaction: Transaction }[] = []
  readonly #writers = new Map<Writer, Transaction | undefined>()
  #place: Place
  #end = 0

  constructor(place: Place, dice: Dice, isCompacted = false) {
    this.#place = place
    this.#dice = dice
    this.#isCompacted = isCompacted
  }

  get stable(): number {
    const open = this.#written.find(({ transaction }) => transaction.state === 'open')
    return Math.max(this.start, open?.entry.offset ?? this.#end)
  }

  /** The records with this fate. */
  entries(state: Transaction['state']): Entry[] {
    return this.#written.filter(one => one.transaction.state === state).map(({ entry }) => entry)
  }

  async play(steps: number): Promise<void> {
    const dice = this.#dice
    while (this.#writers.size < WRITERS)
      this.#writers.set(await Writer.open(this.#place), undefined)
    for (let step = 0; step < steps; step++) {
      const writer = dice.pick([...this.#writers.keys()])
      if (this.#writers.get(writer) && dice.chance(45)) await this.#finish(writer)
      else await this.#write(dice.chance(15) ? undefined : writer)
    }
  }

  writeInTransaction(): Promise<void> {
    return this.#write(this.#dice.pick([...this.#writers.keys()]))
  }

  /** Appends a batch. @param writer undefined: outside of a transaction */
  async #write(writer: Writer | undefined): Promise<void> {
    const dice = this.#dice
    const count = dice.whole(1, 3)
    const random = randomRecords(dice, Date.now())
    const [keys, values] = [random.keys.slice(0, count), random.values.slice(0, count)]
    const length = dice.chance(10) ? this.longValueBytes : 0
    const batch = {
      ...{ keys, timestamps: random.timestamps.slice(0, count) },
      values: values.map(value => value?.padEnd(length) ?? null),
      codec: length > 0 ? CODECS.none : dice.pick(Object.values(CODECS)),
    }
    const topic = { name: this.#place.name, topicId: NO_UUID }
    const baseOffset = writer
      ? await writer.send(batch)
      : (await send(await this.#place.leader(), topic, 0, batch)).baseOffset
    assert.equal(baseOffset, this.#end)
    const transaction: Transaction = writer
      ? (this.#writers.get(writer) ?? { state: 'open' })
      : { state: 'committed' }
    if (writer) this.#writers.set(writer, transaction)
    for (const [i, key] of keys.entries()) {
      this.#written.push({ entry: { offset: this.#end++, key, value: values[i] }, transaction })
    }
  }

  async #finish(writer: Writer): Promise<void> {
    const isCommit = this.#dice.chance(55)
    await writer.end(isCommit)
    ;(this.#writers.get(writer) as Transaction).state = isCommit ? 'committed' : 'aborted'
    this.#writers.set(writer, undefined)
    this.#end++
  }

  async finishAll(): Promise<void> {
    for (const [writer, transaction] of this.#writers) if (transaction) await this.#finish(writer)
  }

  /** Goes on in a restored cluster. @returns how many transactions that must have aborted */
  async goOnAt(place: Place): Promise<number> {
    const open = [...this.#writers.values()].filter(transaction => transaction !== undefined)
    for (const transaction of open) transaction.state = 'aborted'
    this.#writers.clear()
    this.#place = place
    this.#end = (await endOf(await place.leader(), place.name)).offset
    return open.length
  }

  /**
   * Reads with `read_committed`: one batch from each offset, and then the whole log.
   * @param address of a read replica; default: the leader
   * @returns the records that the log has
   */
  async check(address?: string): Promise<Entry[]> {
    const { start, stable } = this
    const { name } = this.#place
    const at = address ?? (await this.#place.leader())
    // An answer to EndTxn may leave before its markers, on a slow machine.
    await until('the log is whole', async () => (await endOf(at, name)).offset === this.#end)
    const isStable = (offset: number): boolean => offset >= start && offset < stable
    const visible = this.entries('committed').filter(({ offset }) => isStable(offset))
    const offsets = this.#written.flatMap(({ entry: { offset } }) => [offset, offset + 1])
    return await withClient(at, async client => {
      const read = async (offset: number, maxBytes: number) => {
        const answer = await readCommitted(client, name, offset, maxBytes)
        const { entries, next, lastStableOffset, abortedTransactions } = answer
        assert.deepEqual([lastStableOffset, abortedTransactions], [stable, []])
        assert.ok(offset < next && next <= stable, `the answer from ${offset} ends at ${next}`)
        const isKept = (entry: Entry): boolean =>
          !this.#isCompacted || entries.some(found => found.offset === entry.offset)
        const expected = visible.filter(entry => entry.offset >= offset && entry.offset < next)
        assert.deepEqual(entries, expected.filter(isKept))
        return answer
      }
      await Promise.all([...new Set(offsets)].filter(isStable).map(offset => read(offset, 1)))
      const found: Entry[] = []
      for (let offset = start; offset < stable; ) {
        const { entries, next } = await read(offset, LARGE_ANSWER_BYTES)
        found.push(...entries)
        offset = next
      }
      assert.deepEqual(tableOf(found), tableOf(visible))
      assert.deepEqual((await readCommitted(client, name, stable, 1)).records, [])
      return found
    })
  }
}
