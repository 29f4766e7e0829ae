/**
 * Goal: the second connection between members carries what elections need, and lives exactly as
 * long as its main connection.
 * Method: transports on loopback with a heartbeat interval. A clock that stands still makes the
 * sender assume that all bulk data is still queued, and makes the receiver accept every copy.
 */
import assert from 'node:assert/strict'
import test, { afterEach } from 'node:test'
import type { Message } from '../../../src/codec/raft/raft-messages.ts'
import type { TransportOptions } from '../../../src/main/net/options.ts'
import { message } from '../../../src/main/raft/message.ts'
import { until } from '../../support/until.ts'
import { ManualClock } from './manual-clock.ts'
import { cleanUp, closeAll, connectWithBypasses, ECHO, Member, tlsOf } from './members.ts'

afterEach(cleanUp)

async function startPair(more: Partial<TransportOptions> = {}) {
  const clock = new ManualClock()
  const options = { clock, heartbeatIntervalMs: 100, ...more }
  const [one, two] = [await Member.start(1, options), await Member.start(2, options)]
  await connectWithBypasses([one, two])
  return { one, two, clock }
}

const send = (from: Member, type: Message['type']) =>
  from.transport.send(0, message(type, 2, { from: from.nodeId, term: 1 }))
const countOf = ({ messages }: Member, type: Message['type']) =>
  messages.filter(received => received.message.type === type).length

const SECURITY = {
  'no security': {},
  'a secret': { secret: 'a secret of the tests' },
  certificates: { tls: tlsOf('member') },
}
for (const [name, options] of Object.entries(SECURITY)) {
  test(`with ${name}, votes and heartbeats behind bulk data arrive twice`, async () => {
    const { one, two } = await startPair(options)
    await one.ask(2, ECHO, 'x'.repeat(100_000))
    const copied = ['preVote', 'preVoteResponse', 'vote', 'voteResponse', 'heartbeat'] as const
    for (const type of ['appendResponse', ...copied] as const) send(one, type)
    await until('both of each', () => copied.every(type => countOf(two, type) === 2))
    assert.equal(countOf(two, 'appendResponse'), 1)
  })
}

for (const isRemoved of [false, true]) {
  test(`no bypass is dialled again after ${isRemoved ? 'a removal' : 'close()'}`, async () => {
    const { one, two, clock } = await startPair()
    if (isRemoved) one.transport.setPeers(new Map())
    await closeAll([one, two])
    // The clock stands still, so the timer of a retry would stay for ever.
    await until('the end of all timers', () => clock.timerCount === 0)
  })
}

test('a peer that moves gets a new bypass at its new address', async () => {
  const { one, two, clock } = await startPair()
  await two.transport.close()
  const moved = await Member.start(2, { clock, heartbeatIntervalMs: 100 })
  one.transport.setPeers(new Map([[2, two.address]]), new Map([[2, moved.address]]))
  await until('both connections', () => moved.transport.counters().connectionsTaken === 2)
})
