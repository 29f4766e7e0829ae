/**
 * Goal: a partition lets a batch into a transaction only before that one's marker, takes each marker
 * once, and knows all this after a load.
 * Method: logs over a metastore, with the answers of the transactions' rows in the test's hand.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Logs } from '../../src/log/logs.ts'
import type { PartitionLog } from '../../src/log/partition-log.ts'
import { NUMBERS } from '../../src/log/producers/markers.ts'
import { batchesOf } from '../../src/log/producers/stored-batches.ts'
import type { Claim } from '../../src/log/state/admission.ts'
import { ERROR, KafkaError } from '../../src/protocol/errors.ts'
import { fetch } from '../../src/requests/fetch.ts'
import { planOf } from '../../src/upkeep/compaction/plan.ts'
import { newBatch } from '../batches.ts'
import { type Answer, offsetsOf, requestOf } from '../log/fetches.ts'
import { newBroker, newClient, openStorage, TOPIC_ID } from '../log/storage.ts'

const storage = await openStorage()
after(() => storage[Symbol.asyncDispose]())
const PARTITIONS = 100
let partitions = 0

/** A request whose transaction's row answers by `admit`. */
function claimOf(admit: () => Promise<number>, version = 11): Claim {
  return { transactionalId: 'id', version, coordinator: { admit } }
}

const admits = (number: number, hasOwnEpoch = false): Claim =>
  claimOf(async () => number, hasOwnEpoch ? 12 : 11)
const refuses = (code: KafkaError['code']): Claim =>
  claimOf(() => Promise.reject(new KafkaError(code, 'refused')))

/** A partition of its own for a test. */
class Scene {
  logs!: Logs
  log!: PartitionLog
  readonly #partition = partitions++

  static async open(): Promise<Scene> {
    const scene = new Scene()
    await scene.load()
    return scene
  }

  /** As a new leader. */
  async load(): Promise<void> {
    await this.logs?.close()
    this.logs = storage.newLogs()
    this.log = await this.logs.open(TOPIC_ID, this.#partition)
  }

  /** @returns the offset; a negative number is an error code */
  send(producerId: number, baseSequence: number, claim: Claim, producerEpoch = 0): Promise<number> {
    const batch = newBatch({ producerId, producerEpoch, baseSequence, isTransactional: true })
    return this.log.append(batch, { claim }).catch(({ code }) => -code)
  }

  mark(producerId: number, number: number, isCommit: boolean, producerEpoch = 0): Promise<void> {
    return this.log.appendMarker({ producerId, producerEpoch, number, isCommit })
  }

  async read(offset: number, maxWaitMs = 0): Promise<Answer> {
    const wanted = [{ partition: this.#partition, offset }]
    const request = { ...requestOf(wanted, { maxWaitMs }), isolationLevel: 1 }
    const broker = newBroker(storage.store, this.logs, PARTITIONS)
    return (await fetch.handle(broker, request, newClient(11)))?.responses[0]
      .partitions[0] as Answer
  }
}

/** An answer of a transaction's row that waits for `give`. */
function held(number: number): { ask: Claim; give: () => void } {
  let give = (): void => {}
  const given = new Promise<void>(resolve => {
    give = resolve
  })
  return { ask: claimOf(() => given.then(() => number)), give }
}

test('only the first batch of a transaction asks, and only its own producer waits', async () => {
  const scene = await Scene.open()
  const { ask, give } = held(1)
  const never = refuses(ERROR.UNKNOWN_SERVER_ERROR)
  const waiting = [scene.send(1, 0, ask), scene.send(1, 1, never), scene.send(1, 2, never)]
  assert.equal(await scene.send(2, 0, admits(1)), 0)
  assert.equal(await scene.log.append(newBatch()), 1)
  give()
  assert.deepEqual(await Promise.all(waiting), [2, 3, 4])
  await scene.mark(1, 1, true)
  assert.equal(await scene.send(1, 3, refuses(ERROR.INVALID_TXN_STATE)), -ERROR.INVALID_TXN_STATE)
})

test('a batch does not slip in behind the marker of its transaction', async () => {
  const scene = await Scene.open()
  const { ask, give } = held(4)
  const late = scene.send(1, 0, ask)
  await scene.mark(1, 4, false)
  scene.log.producers.forgetIdleProducers()
  give()
  assert.equal(await late, -ERROR.INVALID_TXN_STATE)
  assert.deepEqual([scene.log.stable, scene.log.end], [1, 1])
  assert.equal(await scene.send(1, 0, admits(5)), 1)
})

test('a batch of a later epoch does not join the open transaction', async () => {
  const scene = await Scene.open()
  await scene.send(1, 0, admits(1))
  const fenced = ERROR.INVALID_PRODUCER_EPOCH
  assert.equal(await scene.send(1, 0, refuses(fenced), 1), -fenced)
  assert.equal(await scene.send(1, 0, admits(2), 1), -ERROR.INVALID_TXN_STATE)
  await scene.mark(1, 1, false, 1)
  assert.equal(await scene.send(1, 0, admits(2), 1), 2)
})

test('a batch whose row was not read is not overtaken by the next one', async () => {
  const scene = await Scene.open()
  const unread = ERROR.NOT_ENOUGH_REPLICAS
  assert.equal(await scene.send(1, 7, refuses(unread)), -unread)
  assert.equal(await scene.send(1, 8, admits(1)), -ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER)
  assert.deepEqual([await scene.send(1, 7, admits(1)), await scene.send(1, 8, admits(1))], [0, 1])
  assert.equal(await scene.send(2, 1, admits(1, true)), -ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER)
})

test('a marker that comes twice or late ends no later transaction', async () => {
  const scene = await Scene.open()
  const last = NUMBERS - 1
  await scene.send(1, 0, admits(last))
  await Promise.all([scene.mark(1, last, false), scene.mark(1, last, false)])
  assert.equal(await scene.send(1, 1, admits(0)), 2)
  await scene.load()
  for (const number of [last, last - 1]) await scene.mark(1, number, false)
  assert.deepEqual([scene.log.stable, scene.log.end], [2, 3])
  await scene.mark(1, 0, true)
  assert.deepEqual(offsetsOf(await scene.read(0)), [2, 3])
})

test('sequences and epochs hold across markers, loads and evictions', async () => {
  const scene = await Scene.open()
  const plain = (baseSequence: number): Promise<number> =>
    scene.log.append(newBatch({ producerId: 1, producerEpoch: 0, baseSequence }))
  await scene.send(1, 0, admits(1))
  await scene.load()
  assert.equal(await scene.send(1, 0, refuses(ERROR.NOT_ENOUGH_REPLICAS)), 0, 'it is recognised')
  await assert.rejects(plain(1), { code: ERROR.INVALID_TXN_STATE })
  await scene.mark(1, 1, false)
  for (const forget of [
    () => {},
    () => scene.log.producers.forgetIdleProducers(),
    () => scene.load(),
  ]) {
    await forget()
    assert.equal(await scene.send(1, 0, admits(2)), -ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER)
  }
  const next = newBatch({ producerId: 1, producerEpoch: 0, baseSequence: 1, isTransactional: true })
  assert.equal(await scene.log.append(next, { mustBeginAtZero: true, claim: admits(2) }), 2)
  await scene.mark(1, 2, false, 1)
  await scene.load()
  assert.equal(await scene.send(1, 2, admits(3)), -ERROR.INVALID_PRODUCER_EPOCH)
  assert.equal(await scene.send(1, 2, admits(3), 1), -ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER)
  assert.equal(await scene.send(1, 0, admits(3), 1), 4)
})

test('a waiting fetch is answered when the transaction before its records ends', async () => {
  const scene = await Scene.open()
  await scene.send(1, 0, admits(1))
  const reading = scene.read(0, 60_000)
  await scene.log.append(newBatch())
  await scene.mark(1, 1, false)
  const answer = await reading
  assert.deepEqual([offsetsOf(answer), answer.lastStableOffset], [[1, 2], 3])
})

test('an abort is found behind thousands of others, in answers that each move on', async () => {
  const scene = await Scene.open()
  await scene.send(1, 0, admits(1))
  await scene.send(2, 0, admits(1))
  const committed = [1]
  for (let number = 1; number <= 13; number++) {
    const ids = Array.from({ length: 200 }, (_, i) => 10 + i)
    const offsets = await Promise.all(ids.map(id => scene.send(id, number - 1, admits(number))))
    await Promise.all(ids.map(id => scene.mark(id, number, id % 10 === 0)))
    committed.push(...offsets.filter((_, i) => ids[i] % 10 === 0))
  }
  await Promise.all([scene.mark(1, 1, false), scene.mark(2, 1, true)])
  for (let loads = 0; loads < 2; loads++) {
    const found: number[] = []
    let answers = 0
    for (let offset = 0; offset < scene.log.end; answers++) {
      const batches = [...batchesOf(Buffer.concat((await scene.read(offset)).records))]
      found.push(...batches.filter(one => !one.isControl).map(({ baseOffset }) => baseOffset))
      offset = batches[batches.length - 1].lastOffset + 1
    }
    assert.deepEqual(found, committed)
    assert.ok(answers > 2, 'an answer covers a limited number of aborts')
    await scene.load()
  }
})

test('a partition has a limited number of open transactions', async () => {
  const scene = await Scene.open()
  await Promise.all(Array.from({ length: 10_000 }, (_, id) => scene.send(id, 0, admits(1))))
  assert.equal(await scene.send(10_000, 0, admits(1)), -ERROR.NOT_ENOUGH_REPLICAS)
  await scene.mark(0, 1, true)
  assert.equal(await scene.send(10_000, 0, admits(1)), 10_001)
})

test('a compaction ends below the first open transaction', async () => {
  const scene = await Scene.open()
  await scene.log.append(newBatch())
  const openedAt = await scene.send(1, 0, admits(1))
  await scene.log.append(newBatch())
  const { handle } = scene.log
  const spec = { topicPartition: handle, tombstoneRemovalBound: 0 }
  const [info] = await storage.store.getCompactionInfo([spec])
  assert.ok(!(info instanceof Error))
  const times = { now: 0, ripeMs: 0, lagMsMin: 0, lagMsMax: 0, tombstoneMs: 0 }
  const plan = await planOf(handle, info, { ...times, isHurried: true, dirtyRatioMin: 0 })
  assert.equal(plan?.bound, openedAt)
})
