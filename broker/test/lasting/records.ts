/** Reads all that a crowd has written, and compares it with the acknowledgements. */
import assert from 'node:assert/strict'
import { Consumer } from './consumer.ts'
import type { Crowd } from './crowd.ts'

/** One consumer's fetch stays small. */
const PARTITIONS_AT_ONCE = 32
const READ_MS_MAX = 60_000

/**
 * Each batch is at the offset that its producer was told. An idempotent producer's batches are
 * there once and in order.
 * @param crowd has no batches left
 */
export async function expectRecords(
  crowd: Crowd,
): Promise<{ duplicates: number; overtakers: number }> {
  const found = { duplicates: 0, overtakers: 0 }
  assert.deepEqual(crowd.fatal.slice(0, 3), [])
  for (let at = 0; at < crowd.partitions.length; at += PARTITIONS_AT_ONCE) {
    const partitions = crowd.partitions.slice(at, at + PARTITIONS_AT_ONCE)
    const consumer = new Consumer(
      crowd.topic,
      partitions.map(({ id }) => id),
    )
    const timer = setTimeout(() => consumer.stop(), READ_MS_MAX)
    await consumer.readAll()
    clearTimeout(timer)
    assert.deepEqual(consumer.breaches, [])
    for (const { id, made, offsets } of partitions) {
      const name = `${crowd.topic}-${id}`
      const numbers = consumer.numbers.get(id) as number[]
      for (const [number, offset] of offsets) {
        if (offset >= 0) assert.equal(numbers[offset], number, `offset ${offset} of ${name}`)
      }
      const firsts = [...new Set(numbers)]
      assert.equal(firsts.length, made, `the batches of ${name}`)
      if (crowd.settings.idempotent) assert.deepEqual(numbers, [...Array(made).keys()], name)
      found.duplicates += numbers.length - made
      found.overtakers += firsts.filter((number, i) => number > firsts[i + 1]).length
    }
  }
  return found
}
