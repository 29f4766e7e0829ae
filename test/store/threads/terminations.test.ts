/**
 * Goal: a thread that is terminated at a random moment costs no acknowledged write, no wrong answer
 * and no hang.
 * Method: one thread after the other attaches, reads and writes at full speed, and is terminated,
 * beside flushes, compactions and a thread that goes on. Each notes its acknowledged writes in
 * shared memory. Values tell their key and number, so every read is checked.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore } from '../../../src/index.ts'
import { Random } from '../../support/random.ts'
import { Actor, openStore, type Stage, sharedWords, TP, text } from './actor.ts'

/** `npm run dev -- test:long` sets the variable to a thousand. */
const TERMINATIONS = Number(process.env.WAYMARK_TERMINATIONS ?? 15)
/** The terminated threads write so many keys; the keys of the one that goes on follow. */
const KEYS = 32
/** These shared words follow one for each key. */
const [STOP, NUMBERS, WRONG] = [2 * KEYS, 2 * KEYS + 1, 2 * KEYS + 2]

/** Each caller writes a key of its own, and checks others against what was acknowledged. */
async function work({ rows, tp, text }: Stage, words: Int32Array, firstKey: number): Promise<void> {
  const check = (key: number, least: number, value: Uint8Array | undefined) => {
    const [of, number] = text(value).split('/', 2).map(Number)
    if (least > 0 && !(of === key && number >= least)) Atomics.add(words, 66, 1)
  }
  const caller = async (key: number) => {
    for (let i = 0; Atomics.load(words, 64) === 0; i++) {
      const number = Atomics.add(words, 65, 1) + 1
      // Some values are larger than a ring.
      const value = Buffer.alloc(number % 499 === 0 ? 300_000 : 700, `${key}/${number}/`)
      await rows.put(tp, `${key}`, value, { overload: 'wait' })
      Atomics.store(words, key, number)
      for (let other = i % 8; other < 64; other += 8) {
        const least = Atomics.load(words, other)
        const snapshot = other < 8 ? rows.snapshot(tp) : undefined
        check(other, least, rows.getSync(tp, `${other}`, snapshot && { snapshot }))
        snapshot?.release()
      }
      const least = Atomics.load(words, i % 64)
      check(i % 64, least, await rows.get(tp, `${i % 64}`))
      // The thread that goes on leaves the processors to the others.
      if (firstKey > 0) await new Promise(resolve => setTimeout(resolve, 10))
    }
  }
  try {
    await Promise.all(
      Array.from({ length: firstKey === 0 ? 32 : 2 }, (_, i) => caller(firstKey + i)),
    )
  } catch (error) {
    Atomics.add(words, 66, 1)
    throw error
  }
}

test(`${TERMINATIONS} threads are terminated at random moments`, async () => {
  await using own = await openStore({ memtableBytesMax: 1 << 20, blockCacheBytesMax: 100_000 })
  const [words, random] = [sharedWords(WRONG + 1), new Random(27)]
  await using survivor = await Actor.attach(own.store)
  const surviving = survivor.run(work, words, KEYS)
  const expectKept = async (store: Metastore) => {
    for (let key = 0; key < 2 * KEYS; key++) {
      const least = Atomics.load(words, key)
      const [, number = 0] = text(await store.records('k').get(TP, `${key}`)).split('/', 2)
      assert.ok(Number(number) >= least, `key ${key} has write ${number}, not ${least}`)
    }
  }
  for (let i = 0; i < TERMINATIONS; i++) {
    const actor = await Actor.attach(own.store)
    const written = Atomics.load(words, 0)
    const failed = actor.run(work, words, 0)
    const upkeep = i % 10 === 0 ? own.store.compact() : undefined
    // On a busy machine, all threads would otherwise end before their first acknowledged write.
    while (i % 2 === 0 && Atomics.load(words, 0) === written) await Promise.race([sleep(1), failed])
    await Promise.race([sleep(random.below(50)), failed, surviving])
    await actor[Symbol.asyncDispose]()
    await upkeep
    await expectKept(own.store)
    assert.equal(Atomics.load(words, WRONG), 0)
  }
  Atomics.store(words, STOP, 1)
  await surviving
  assert.ok(words[0] > 0 && words[NUMBERS] > 10 * TERMINATIONS)
  await own.store.close()
  await using reopened = await Metastore.open(own.options)
  await expectKept(reopened)
})
