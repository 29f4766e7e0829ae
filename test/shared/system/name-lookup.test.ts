/**
 * Goal: connections share lookups, outlast a slow or failing resolver, and find a changed address.
 * Method: a fake resolver whose lookups the test ends, and a clock that it moves.
 */
import assert from 'node:assert/strict'
import dns, { type LookupOptions } from 'node:dns'
import test, { type TestContext } from 'node:test'
import { lookUp, pendingLookupNote } from '../../../src/shared/system/name-lookup.ts'
import { FakeResolver } from '../../support/fake-resolver.ts'
import { mockClock } from '../../support/mock-clock.ts'

const [OLD, NEW] = ['127.0.0.1', '127.0.0.2']

/** Resolves with the address, or with the code of the error. */
function addressOf({ name }: FakeResolver): Promise<unknown> {
  return new Promise(resolve => lookUp(name, {}, (error, found) => resolve(error?.code ?? found)))
}

async function resolvedOnce(context: TestContext): Promise<FakeResolver> {
  mockClock(context)
  const resolver = new FakeResolver(context)
  await Promise.all([addressOf(resolver), resolver.answer(OLD)])
  return resolver
}

test('a hundred connections wait for one first lookup, which a timeout can name', async t => {
  const resolver = new FakeResolver(t)
  const all = Array.from({ length: 100 }, () => addressOf(resolver))
  assert.match(pendingLookupNote(), new RegExp(`DNS lookup of ${resolver.name}`))
  await resolver.answer(OLD)
  assert.deepEqual(new Set(await Promise.all(all)), new Set([OLD]))
  assert.deepEqual([resolver.lookups, pendingLookupNote()], [1, ''])
})

test('lookups for two address families share neither a query nor a result', async t => {
  const addresses: Record<string, string> = { 4: OLD, 6: '::1' }
  t.mock.method(dns, 'lookup', (_host: string, { family }: LookupOptions, done: () => void) =>
    process.nextTick(done, null, [{ address: addresses[family as number], family }]),
  )
  const found = [4, 6].map(
    family => new Promise(resolve => lookUp('dual.test', { family }, (_, one) => resolve(one))),
  )
  assert.deepEqual(await Promise.all(found), [OLD, '::1'])
})

test('a fast lookup gives a changed address at once', async t => {
  const resolver = await resolvedOnce(t)
  const [found] = await Promise.all([addressOf(resolver), resolver.answer(NEW)])
  assert.equal(found, NEW)
})

test('a slow lookup gives the last address, and its result serves later connections', async t => {
  const resolver = await resolvedOnce(t)
  for (const expected of [OLD, NEW]) {
    const first = addressOf(resolver)
    t.mock.timers.tick(250)
    assert.deepEqual([await first, await addressOf(resolver)], [expected, expected])
    assert.equal(pendingLookupNote(), '')
    await resolver.answer(NEW)
  }
  assert.equal(resolver.lookups, 3)
})

test('an address outlasts a failure of the resolver, but not the removal of its name', async t => {
  const resolver = await resolvedOnce(t)
  const outcomes = []
  for (const code of ['EAI_AGAIN', 'ENOTFOUND', 'EAI_AGAIN'] as const) {
    const [outcome] = await Promise.all([addressOf(resolver), resolver.fail(code)])
    outcomes.push(outcome)
  }
  assert.deepEqual(outcomes, [OLD, 'ENOTFOUND', 'EAI_AGAIN'])
})
