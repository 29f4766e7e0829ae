/**
 * Goal: a read replica and a restore show a committed state, except that transient records which
 * are deleted by now may be missing. They never show a value that was overwritten or deleted.
 * Method: random puts, deletes, flushes, compactions and tails of a real store, beside the state
 * after each write. Every write also numbers itself in a record that is not transient.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metastore, type ReadReplica } from '../../src/index.ts'
import { NEVER_MS, ReplicaFixture, TP } from '../main/read-replica/replica-fixture.ts'
import { Dice } from '../support/dice.ts'
import { seeds } from '../support/seeds.ts'
import { until } from '../support/until.ts'

const MEMTABLE_BYTES = 65_536
const STEPS = 80
/** Sorts behind the transient keys. */
const NUMBER_KEY = 'number'
const keyOf = (number: number): string => String(number).padStart(4, '0')

class History {
  /** Transient records that a reader lacked although they were live in its state. */
  omissions = 0
  readonly #store: Metastore
  readonly #dice: Dice
  /** By the number of the write. */
  readonly #states: Map<string, string>[] = [new Map()]
  /** The keys below this number are deleted for good. */
  #retired = 0
  #endWait: (() => void) | undefined

  constructor(store: Metastore, dice: Dice) {
    this.#store = store
    this.#dice = dice
    store.addTransientRecords({
      kind: 'k',
      deletedIn: () => [{ topicPartition: TP, gte: keyOf(0), lt: keyOf(this.#retired) }],
      whenDeleted: () =>
        new Promise<void>(resolve => {
          this.#endWait = resolve
        }),
    })
  }

  async step(): Promise<void> {
    const kind = this.#dice.below(20)
    if (kind < 10) await this.#change()
    else if (kind < 11) await this.#retire()
    else if (kind < 14) await this.#store.shipTail()
    else if (kind < 15) await this.#store.compact()
    else await this.#fillMemtable()
  }

  async check(reader: Metastore | ReadReplica): Promise<void> {
    const found = new Map<string, string>()
    for await (const { key, value } of reader.records('k').scan(TP)) {
      found.set(Buffer.from(key).toString(), Buffer.from(value).toString())
    }
    const number = Number(found.get(NUMBER_KEY) ?? 0)
    found.delete(NUMBER_KEY)
    const state = this.#states[number]
    const expected = [...state].filter(([key]) => found.has(key) || key >= keyOf(this.#retired))
    assert.deepEqual(found, new Map(expected), `after write ${number}`)
    this.omissions += state.size - expected.length
  }

  #change(paddingBytes = 0): Promise<void> {
    const key = keyOf(this.#retired + this.#dice.below(2))
    return this.#write(key, this.#dice.chance(25), paddingBytes)
  }

  async #retire(): Promise<void> {
    await this.#write(keyOf(this.#retired), true, 0)
    this.#retired++
  }

  /** The flush waits for deletes, which go into the next memtable. */
  async #fillMemtable(): Promise<void> {
    const shard = async () => (await this.#store.status()).shards[0]
    this.#endWait = undefined
    await this.#change(MEMTABLE_BYTES)
    const { committedSequence } = await shard()
    const isFlushed = async () => ((await shard()).shippedSequence ?? 0) >= committedSequence
    await until('the flush waits', async () => this.#endWait !== undefined || (await isFlushed()))
    if (this.#dice.chance(50)) await this.#retire()
    ;(this.#endWait as (() => void) | undefined)?.()
    await until('the flush ends', isFlushed)
  }

  async #write(key: string, isDelete: boolean, paddingBytes: number): Promise<void> {
    const number = String(this.#states.length)
    const state = new Map(this.#states.at(-1))
    if (isDelete) state.delete(key)
    else state.set(key, number)
    this.#states.push(state)
    await this.#store
      .records('k')
      .batch(TP, [
        isDelete ? { type: 'delete', key } : { type: 'put', key, value: Buffer.from(number) },
        { type: 'put', key: NUMBER_KEY, value: Buffer.from(number.padEnd(paddingBytes)) },
      ])
  }
}

for (const seed of seeds(1)) {
  test(`replicas and restores show no older value of a transient record, seed ${seed}`, async t => {
    const options = { memtableBytesMax: MEMTABLE_BYTES, tailIntervalMs: NEVER_MS }
    const fixture = await ReplicaFixture.open({ ...options, garbageIntervalMs: null })
    t.after(() => fixture.close())
    const history = new History(fixture.store, new Dice(seed))
    const replica = await fixture.openReplica()
    // The history goes on until it has left a record out.
    for (let step = 1; step <= (history.omissions > 0 ? STEPS : 4 * STEPS); step++) {
      const before = history.omissions
      await history.step()
      await replica.refresh()
      await history.check(replica)
      // A restore costs much more than a refresh: check the first omission, and the end.
      if (step < STEPS && (before > 0 || history.omissions === 0)) continue
      await using restored = await Metastore.restore({
        ...{ dataDir: join(fixture.directory, randomUUID()), objectStore: fixture.bucket },
        ...{ workers: 1, durability: 'os', from: { clusterId: fixture.store.clusterId } },
      })
      await history.check(restored)
    }
    assert.ok(history.omissions > 0, 'no record was left out')
  })
}
