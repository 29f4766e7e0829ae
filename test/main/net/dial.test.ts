/**
 * Goal: a slow name lookup only delays a connection to a member, and an error names a failed one.
 * Method: transports on loopback, with a fake resolver and a clock that the test moves.
 */
import assert from 'node:assert/strict'
import test, { afterEach, type TestContext } from 'node:test'
import { AdminClient } from '../../../src/main/admin/admin-client.ts'
import { askMembers } from '../../../src/main/net/ask-members.ts'
import type { TransportOptions } from '../../../src/main/net/options.ts'
import { LOOKUP_MS } from '../../../src/shared/system/connect-timer.ts'
import { FakeResolver } from '../../support/fake-resolver.ts'
import { mockClock } from '../../support/mock-clock.ts'
import { until } from '../../support/until.ts'
import { ManualClock } from './manual-clock.ts'
import { CLUSTER, cleanUp, Member, tlsOf } from './members.ts'

const SECRET = 'a secret that only this test uses'

afterEach(cleanUp)

async function dialling(context: TestContext, options: Partial<TransportOptions> = {}) {
  const [resolver, clock] = [new FakeResolver(context), new ManualClock()]
  const member = await Member.start(1, { ...options, clock })
  const peer = await Member.start(2, options)
  member.transport.setPeers(new Map([[2, { ...peer.address, host: resolver.name }]]))
  await resolver.asked()
  return { resolver, clock, member }
}

for (const [kind, options] of Object.entries({
  'plain TCP': {},
  'two layers of TLS': { secret: SECRET, tls: tlsOf('member') },
})) {
  test(`${kind}: a lookup of 20 s does not count against the handshake`, async t => {
    const { resolver, clock, member } = await dialling(t, options)
    clock.advance(20_000)
    await resolver.answer()
    await until(() => member.links.length > 0)
    assert.deepEqual([member.warnings, resolver.lookups], [[], 1])
  })

  test(`${kind}: the warning names a lookup that has failed`, async t => {
    const { resolver, member } = await dialling(t, options)
    await resolver.fail('EAI_AGAIN')
    await until(() => member.warnings.length > 0)
    assert.match(member.warnings[0].why ?? '', /the DNS lookup of \S+ has failed .*EAI_AGAIN/)
  })
}

test('the warning names a lookup that hangs, and retries join that lookup', async t => {
  const { resolver, clock, member } = await dialling(t)
  clock.advance(3.5 * LOOKUP_MS)
  assert.match(member.warnings[0].why ?? '', /the DNS lookup of \S+ has taken over/)
  await resolver.answer()
  await until(() => member.links.length > 0)
  assert.deepEqual([member.count('unreachable'), resolver.lookups], [3, 1])
})

test('a founder does not overlook a running member whose lookup is slow', async t => {
  const resolver = new FakeResolver(t)
  const { address } = await Member.start(2, { clock: new ManualClock() })
  mockClock(t)
  const others = new Map([[2, { ...address, host: resolver.name }]])
  const asking = askMembers({ clusterId: CLUSTER }, 1, others)
  await resolver.asked()
  t.mock.timers.tick(20_000)
  await resolver.answer()
  assert.notEqual(await asking, undefined)
})

test('the admin client waits for a slow lookup, and names it when it fails', async t => {
  const resolver = new FakeResolver(t)
  mockClock(t)
  const failing = assert.rejects(
    AdminClient.connect({ host: resolver.name, port: 1, token: SECRET }),
    { code: 'UNAVAILABLE', message: /the DNS lookup of \S+ has failed .*ENOTFOUND/ },
  )
  await resolver.asked()
  t.mock.timers.tick(20_000)
  await resolver.fail('ENOTFOUND')
  await failing
})
