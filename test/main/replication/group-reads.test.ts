/**
 * Goal: a read never shares a question that was asked before it. Method: the test notes the
 * questions, and answers them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { GroupReads } from '../../../src/main/replication/group-reads.ts'

const FIRST = 10

function readsAsking(): { reads: GroupReads; questions: number[]; leader: { isKnown: boolean } } {
  const questions: number[] = []
  const leader = { isKnown: true }
  const ask = (context: number): boolean => {
    if (leader.isKnown) questions.push(context)
    return leader.isKnown
  }
  return { reads: new GroupReads(ask, FIRST, 100), questions, leader }
}

test('reads of a turn share a question, later ones do not', async () => {
  const { reads, questions } = readsAsking()
  const [first, second] = [reads.ask(), reads.ask()]
  assert.equal(first, second)
  reads.send()
  const third = reads.ask()
  assert.notEqual(third, first)
  reads.send()
  assert.deepEqual(questions, [FIRST, FIRST + 1])
  reads.release(FIRST, 7)
  reads.release(FIRST + 1, 8)
  assert.deepEqual(await Promise.all([first, second, third]), [7, 7, 8])
})

test('a question whose answer was lost is asked again, with the newer reads', async () => {
  const { reads, questions } = readsAsking()
  const first = reads.ask()
  reads.send()
  reads.drop(FIRST)
  const second = reads.ask()
  assert.notEqual(second, first)
  reads.send()
  reads.release(FIRST, 1)
  reads.release(FIRST + 1, 9)
  assert.deepEqual(questions, [FIRST, FIRST + 1])
  assert.deepEqual(await Promise.all([first, second]), [9, 9])
})

function tick(reads: GroupReads, count: number): void {
  for (let i = 0; i < count; i++) {
    reads.tick()
    reads.send()
  }
}

test('a late answer releases its own read, and no later one', async () => {
  const { reads, questions } = readsAsking()
  const first = reads.ask()
  reads.send()
  tick(reads, 7)
  assert.deepEqual(questions, [FIRST, FIRST + 1, FIRST + 2])
  const second = reads.ask()
  reads.send()
  for (const [i, context] of questions.entries()) reads.release(context, 5 + i)
  assert.deepEqual(await Promise.all([first, second]), [5, 8])
  assert.ok(reads.isIdle)
})

test('an answer releases the earlier reads whose answers were lost', async () => {
  const { reads } = readsAsking()
  const first = reads.ask()
  reads.send()
  tick(reads, 3)
  // This node may have asked such a question before a restart.
  reads.release(FIRST + 1000, 1)
  reads.release(FIRST + 1, 9)
  assert.equal(await first, 9)
})

test('no question is kept or asked for a read that has timed out', async () => {
  const { reads, questions } = readsAsking()
  const read = reads.ask()
  reads.send()
  tick(reads, 200)
  await assert.rejects(read, { code: 'UNAVAILABLE' })
  assert.equal(questions.length, 34)
  assert.ok(reads.isIdle)
})

test('without a leader reads wait, and are refused at the end', async () => {
  const { reads, questions, leader } = readsAsking()
  leader.isKnown = false
  const first = reads.ask()
  reads.send()
  const second = reads.ask()
  assert.notEqual(second, first)
  reads.fail(new MetastoreError('CLOSED', 'the metastore is closed'))
  await assert.rejects(first, { code: 'CLOSED' })
  await assert.rejects(second, { code: 'CLOSED' })
  assert.deepEqual(questions, [])
})
