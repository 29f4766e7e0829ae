/** Goal: an attached thread trusts a lease no longer than its owner does, whatever their clocks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnerConfirmations } from '../../../src/main/attached/owner-confirmations.ts'
import { SharedShard } from '../../../src/main/sharing/shared-shard.ts'
import { clock } from '../../../src/shared/clock.ts'
import { StoreWords } from '../../../src/shared/threads/shard-words.ts'

test("a lease ends no later than by the owner's clock, wherever that began", async t => {
  let nowMs = 0
  t.mock.method(clock, 'monotonicMs', () => nowMs)
  for (const aheadMs of [0, 5000, -500, 2 ** 33]) {
    const words = StoreWords.create(2).of(1)
    // The question takes 3 ms, and the response 40.
    const call = async () => {
      nowMs += 43
      return [1, nowMs - 40 + aheadMs]
    }
    const confirmations = new OwnerConfirmations(1, words, { call } as never)
    const hasLeaseAt = (timeMs: number): boolean => {
      nowMs = timeMs
      return confirmations.hasLease
    }
    words.leaseEndMs = 2000.9 + aheadMs
    assert.equal(hasLeaseAt(1000), false, "the owner's clock is not known yet")
    await confirmations.confirm(false)
    assert.deepEqual([1996, 2000, 1996 + 2 ** 32].map(hasLeaseAt), [true, false, false])
    words.leaseEndMs = 0
    assert.equal(hasLeaseAt(1100), false)
  }
})

test('reads share only a question that is not posted yet', async () => {
  let questions = 0
  const call = async () => [++questions, 0]
  const confirmations = new OwnerConfirmations(0, { leaseEndMs: 0 }, { call } as never)
  const first = [confirmations.confirm(false), confirmations.confirm(false)]
  await Promise.resolve()
  assert.deepEqual(await Promise.all([...first, confirmations.confirm(false)]), [1, 1, 2])
})

test('no lease is published while the leader does not show all committed rows', () => {
  const words = StoreWords.create(1).of(0)
  const audience = { leadingTerm: () => 7, leaseEndMs: () => 900 }
  const shard = new SharedShard({ number: 0 } as never, words, audience as never)
  shard.publishLease()
  assert.deepEqual([words.leadingTerm, words.leaseEndMs], [7, 900])
  audience.leadingTerm = () => 0
  shard.publishLease()
  assert.deepEqual([words.leadingTerm, words.leaseEndMs], [0, 0])
})
