/**
 * Goal: the changes of a row keep their invariants, in whatever order and however often they come.
 * Method: producers of one transactional id send requests into a network that delays, repeats and
 * loses them. Finishers work step by step from a row that they have once read, and may crash.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { KafkaError } from '../../src/protocol/errors.ts'
import {
  addGroup,
  addOffsets,
  addPartitions,
  complete,
  deadlineOf,
  EPOCH_MAX,
  endTransaction,
  type Given,
  hasPlace,
  initProducer,
  isPrepared,
  isSame,
  isUnderWay,
  isUnfinished,
  newRow,
  placesOf,
  timeOut,
} from '../../src/transactions/changes.ts'
import {
  type ProducerEpoch,
  STATE,
  type TransactionRow,
  transactionRow,
} from '../../src/transactions/rows.ts'
import { TOPIC_ID } from '../log/storage.ts'
import { parameters } from '../mutations.ts'

const NOBODY = { producerId: -1, producerEpoch: -1 }
const TIMEOUT_MS = 100
const KINDS = ['new', 'init', 'add', 'add', 'add', 'offsets', 'commit', 'commit', 'abort'] as const
const ACTIONS = ['send', 'send', 'send', 'repeat', 'delay', 'finish', 'finish', 'crash', 'wait']

interface Producer {
  identity: ProducerEpoch
  readonly raisesEpoch: boolean
  /** Counts the InitProducerIds without a name that the row had seen when it got its epoch. */
  succession: number
}

interface Request {
  readonly kind: (typeof KINDS)[number]
  readonly producer: Producer
  readonly identity: ProducerEpoch
  readonly succession: number
  readonly partition: number
}

class World {
  row: TransactionRow
  readonly producers: Producer[]
  readonly network: Request[] = []
  /** Each has the row that it has read, and the partitions that it has not marked yet. */
  readonly finishers: { row: TransactionRow; left: number[] }[] = []
  /** By producer id and number. */
  readonly outcomes = new Map<string, boolean>()
  readonly added = new Set<string>()
  readonly marked = new Set<string>()
  #succession = 0
  #now = 0
  #ids = 1

  constructor(producerEpoch: number, number: number) {
    this.row = { ...newRow(TIMEOUT_MS, this.given), producerEpoch, number }
    this.producers = [false, true].map(raisesEpoch => {
      return { identity: NOBODY, raisesEpoch, succession: -1 }
    })
  }

  get given(): Given {
    return { now: this.#now, spareId: this.#ids++ }
  }

  step(action: string, pick: number): void {
    const { network, finishers } = this
    if (action === 'send' || action === 'delay') {
      const producer = this.producers[pick % 7 === 0 ? (pick >> 3) % 2 : this.#succession % 2]
      const isOut = producer.succession !== this.#succession && pick % 3 === 0
      const kind = isOut ? 'new' : KINDS[(pick >> 4) % KINDS.length]
      const request = { ...producer, kind, producer, partition: (pick >> 8) % 3 }
      network.push(request)
      if (action === 'send') this.#serve(request)
    } else if (action === 'repeat' && network.length > 0) {
      this.#serve(network[network.length - 1 - (pick % Math.min(network.length, 12))])
    } else if (action === 'finish') this.finish(pick)
    else if (action === 'crash') finishers.splice(pick % (finishers.length || 1), 1)
    else if (action === 'wait') this.wait(pick % TIMEOUT_MS)
  }

  wait(ms: number): void {
    this.#now += ms
    if (this.#now >= deadlineOf(this.row)) this.#become(timeOut(this.row, this.given))
  }

  finish(pick: number): void {
    const { finishers, row } = this
    if (isPrepared(row) && (finishers.length === 0 || pick % 5 === 1)) {
      finishers.push({ row, left: placesOf(row.topics).map(({ partition }) => partition) })
    }
    const at = pick % (finishers.length || 1)
    if (finishers.length === 0) return
    const { row: read, left } = finishers[at]
    const { producerId } = read.ended
    if (left.length > 0) this.marked.add(`${producerId} ${read.number} ${left.pop()}`)
    if (left.length > 0) return
    finishers.splice(at, 1)
    if (isPrepared(row) && isUnderWay(row, { ...read, producerId })) this.#become(complete(row))
  }

  #serve(request: Request): void {
    const { kind, producer, identity, partition } = request
    const before = this.row
    let row: TransactionRow
    try {
      row = this.#change(request)
    } catch (error) {
      if (error instanceof KafkaError) return
      throw error
    }
    if (kind === 'new' || (kind === 'init' && identity.producerId === -1)) this.#succession++
    else assert.equal(request.succession, this.#succession, 'a fenced producer is refused')
    const isEnd = kind === 'commit' || kind === 'abort'
    if (row !== before && kind !== 'new' && identity.producerId >= 0) {
      assert.ok(isSame(identity, before), 'only the present epoch changes the row')
    }
    this.#become(row)
    if (kind === 'add') {
      assert.ok(hasPlace(row.topics, { topicId: TOPIC_ID, partition }))
      this.added.add(`${identity.producerId} ${row.number} ${partition}`)
    }
    if (isEnd) {
      assert.equal(row.ended.isCommit, kind === 'commit', 'the answer is the outcome')
      assert.ok(isSame(identity, row.ended) && row.state !== STATE.Ongoing)
    }
    if (kind === 'new' || kind === 'init' || (isEnd && producer.raisesEpoch)) {
      const { producerId, producerEpoch } = row
      producer.identity = { producerId, producerEpoch }
      producer.succession = this.#succession
    }
  }

  #change({ kind, identity, partition, producer: { raisesEpoch } }: Request): TransactionRow {
    const { row, given } = this
    const place = { topicId: TOPIC_ID, partition }
    if (kind === 'new' || kind === 'init') {
      return initProducer(row, kind === 'new' ? NOBODY : identity, TIMEOUT_MS, given)
    }
    if (kind === 'add') return addPartitions(row, identity, [place], given.now)
    if (kind !== 'offsets') {
      return endTransaction(row, { ...identity, isCommit: kind === 'commit', raisesEpoch }, given)
    }
    const begun = addGroup(row, identity, 'group', given.now)
    const offset = { ...place, offset: 1, leaderEpoch: -1, metadata: '', time: given.now }
    return addOffsets(begun, { ...identity, number: begun.number }, 'group', [offset])
  }

  /** Checks the step from the present row to the next, and stores that. */
  #become(next: TransactionRow): void {
    const { row, outcomes } = this
    assert.ok(next.producerEpoch <= EPOCH_MAX && next.ended.markerEpoch <= EPOCH_MAX + 1)
    assert.ok(next.producerId > row.producerId || next.producerEpoch >= row.producerEpoch)
    const hasBegun = next.state === STATE.Ongoing && row.state !== STATE.Ongoing
    assert.equal(next.number, hasBegun ? (row.number + 1) % 2 ** 31 : row.number)
    if (hasBegun || !isUnfinished(next)) {
      const unmarked = [...this.added].filter(one => !this.marked.has(one))
      assert.deepEqual(unmarked, [], 'all effects come before the next transaction')
    }
    if (row.state === STATE.Ongoing) assert.ok(isUnderWay(next, row), 'it gets an outcome first')
    if (isPrepared(next)) {
      const key = `${next.ended.producerId} ${next.number}`
      assert.equal(outcomes.get(key) ?? next.ended.isCommit, next.ended.isCommit, 'one outcome')
      outcomes.set(key, next.ended.isCommit)
      assert.deepEqual([next.topics, next.groups], [row.topics, row.groups])
      const isRaised = !isSame(next, next.ended)
      assert.equal(next.ended.markerEpoch, next.ended.producerEpoch + Number(isRaised))
    }
    if (next !== row) this.row = transactionRow.decode(transactionRow.encode(next))
  }
}

test('a row keeps its invariants, and every transaction ends', () => {
  const counts = { commits: 0, aborts: 0, newIds: 0 }
  const steps = fc.array(fc.tuple(fc.constantFrom(...ACTIONS), fc.noBias(fc.nat(2 ** 20))), {
    minLength: 100,
    maxLength: 300,
  })
  const starts = [fc.constantFrom(0, EPOCH_MAX - 5), fc.constantFrom(0, 2 ** 31 - 3)] as const
  const holds = fc.property(...starts, steps, (epoch, number, all) => {
    const world = new World(epoch, number)
    for (const [action, pick] of all) world.step(action, pick)
    world.wait(TIMEOUT_MS)
    for (let i = 0; i < 100; i++) world.finish(0)
    assert.ok(!isUnfinished(world.row), 'no transaction hangs')
    for (const isCommit of world.outcomes.values()) counts[isCommit ? 'commits' : 'aborts']++
    if (world.row.producerId > 1) counts.newIds++
  })
  fc.assert(holds, parameters(300))
  assert.ok(
    Object.values(counts).every(count => count > 50),
    JSON.stringify(counts),
  )
})
