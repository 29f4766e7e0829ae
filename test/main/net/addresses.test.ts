/**
 * Goal: a peer with two addresses is reached at either, and the first one is preferred.
 * Method: transports on loopback, with a clock that stands still, so that no backoff ends.
 */
import assert from 'node:assert/strict'
import test, { afterEach } from 'node:test'
import type { PeerAddress } from '../../../src/main/net/options.ts'
import { until } from '../../support/until.ts'
import { ManualClock } from './manual-clock.ts'
import { cleanUp, Member } from './members.ts'

afterEach(cleanUp)

const taken = ({ transport }: Member) => transport.counters().connectionsTaken

function dial({ transport }: Member, first: PeerAddress, second?: PeerAddress): void {
  transport.setPeers(new Map([[2, first]]), new Map(second && [[2, second]]))
}

async function start(nodeId: number): Promise<Member> {
  return await Member.start(nodeId, { clock: new ManualClock() })
}

test('the second address is not dialled while the first one works', async () => {
  const [one, two, twin] = [await start(1), await start(2), await start(2)]
  dial(one, two.address, twin.address)
  await until(() => one.transport.hasLink(2))
  assert.deepEqual([taken(two), taken(twin)], [1, 0])
})

test('the second address follows at once if another node has taken the first', async () => {
  const [one, two, three] = [await start(1), await start(2), await start(3)]
  dial(one, three.address, two.address)
  await until(() => one.transport.hasLink(2) && taken(two) === 1)
  assert.equal(one.transport.whyUnreachable(2), undefined)
})

test('a connection stays when its address becomes the first, and ends when it is dropped', async () => {
  const [one, two, three] = [await start(1), await start(2), await start(3)]
  dial(one, three.address, two.address)
  await until(() => one.transport.hasLink(2))
  dial(one, two.address)
  dial(one, two.address, three.address)
  assert.deepEqual(one.links, [[2, true]])
  dial(one, three.address)
  assert.equal(one.transport.hasLink(2), false)
})

test('the reason names both addresses, and the next round waits', async () => {
  const [one, two, three] = [await start(1), await start(2), await start(3)]
  const addresses = [two.address, three.address]
  await Promise.all([two.transport.close(), three.transport.close()])
  dial(one, addresses[0], addresses[1])
  await until(() => one.count('unreachable') === 2)
  const why = new RegExp(addresses.map(({ port }) => `:${port} cannot be reached`).join('.*; .*'))
  assert.match(one.transport.whyUnreachable(2) ?? '', why)
})
