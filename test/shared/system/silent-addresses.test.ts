/**
 * Goal: after an address has been silent, the connections of all threads try the others first.
 * Method: sockets whose events the test emits, and members behind an address that drops packets.
 * connections.test.ts and key-fetch.test.ts do the same for buckets, proxies and issuers.
 */
import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { isIP, Socket } from 'node:net'
import { join } from 'node:path'
import { afterEach, type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { askMembers } from '../../../src/main/net/ask-members.ts'
import { ThreadPool } from '../../../src/main/threads/thread-pool.ts'
import {
  NOTES_MAX,
  SILENT_MS,
  watchAttempts,
  withSilentLast,
} from '../../../src/shared/system/silent-addresses.ts'
import { ManualClock } from '../../main/net/manual-clock.ts'
import { CLUSTER, cleanUp, Member, tlsOf } from '../../main/net/members.ts'
import { mockClock } from '../../support/mock-clock.ts'
import { expectOneWait, NEEDS_SILENCE } from '../../support/silent-address.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const [A, B, C] = ['127.0.0.1', '127.0.0.2', '127.0.0.3']
const [V6_A, V6_B] = ['fd00::1', 'fd00::2']

afterEach(cleanUp)

/** Plays a connection whose attempt at one address times out. Nothing is sent. */
function attempt(host: string, silent: string, reached?: string): void {
  const socket = new Socket()
  watchAttempts(socket, host)
  socket.emit('connectionAttemptTimeout', silent, 443, isIP(silent))
  if (reached === undefined) return
  Object.defineProperty(socket, 'remoteFamily', { value: `IPv${isIP(reached)}` }).emit('connect')
}

const resolved = (addresses: string[]) =>
  addresses.map(address => ({ address, family: isIP(address) }))

function orderOf(host: string, ...addresses: string[]): string[] {
  return withSilentLast(host, resolved(addresses)).map(({ address }) => address)
}

/** @returns a function that moves the clock, which begins at the real time */
function ticker(t: TestContext): (ms: number) => void {
  const now = Date.now()
  mockClock(t)
  t.mock.timers.tick(now)
  return ms => t.mock.timers.tick(ms)
}

test('a silent address goes last, for its name only, until its note expires', t => {
  const tick = ticker(t)
  attempt('one.test', A, B)
  tick(SILENT_MS - 1)
  assert.deepEqual(orderOf('one.test', A, C, V6_A, B), [C, V6_A, B, A])
  assert.deepEqual(orderOf('other.test', A, B), [A, B])
  tick(1)
  assert.deepEqual(orderOf('one.test', A, B), [A, B])
})

test('when all addresses have been silent, the last to be silent goes last', t => {
  const tick = ticker(t)
  for (const silent of [A, B, A]) {
    attempt('down.test', silent)
    assert.equal(orderOf('down.test', A, B)[1], silent)
    tick(1)
  }
})

test('the other addresses of a silent family wait too, if another family has worked', t => {
  const tick = ticker(t)
  attempt('dual.test', V6_A, A)
  assert.deepEqual(orderOf('dual.test', V6_B, V6_A, A, B), [A, B, V6_B, V6_A])
  tick(1)
  attempt('dual.test', A, B)
  assert.deepEqual(orderOf('dual.test', V6_B, V6_A, A, B), [B, V6_B, V6_A, A])
})

test("a pool's thread has the notes of the threads before it", async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const entry = pathToFileURL(join(directory, 'entry.mjs'))
  const source = new URL('../../../src/shared/system/silent-addresses.js', import.meta.url)
  await writeFile(
    entry,
    `import { Socket } from 'node:net'
    import { watchAttempts, withSilentLast } from '${source}'
    export default ({ addresses }) => {
      const [{ address }] = withSilentLast('pool.test', addresses)
      const socket = new Socket()
      watchAttempts(socket, 'pool.test')
      socket.emit('connectionAttemptTimeout', address, 443, 4)
      return address
    }`,
  )
  const policy = { youngGenerationMb: 4, idleMs: 3_600_000, kept: () => 0, onFailure() {} }
  const pool = new ThreadPool<object, string>({ ...policy, entry })
  t.after(() => pool.close())
  const firstOfNewThread = () => pool.run(pool.start(), { addresses: resolved([A, B]) })
  assert.deepEqual([await firstOfNewThread(), await firstOfNewThread()], [A, B])
})

for (const [kind, security] of Object.entries({
  'plain TCP': {},
  certificates: { tls: tlsOf('member') },
  'two layers of TLS': { secret: 'a secret that only this test uses', tls: tlsOf('member') },
})) {
  test(`only the first connection to a member waits, with ${kind}`, NEEDS_SILENCE, async t => {
    const { address } = await Member.start(2, { ...security, clock: new ManualClock() })
    ticker(t)
    await expectOneWait(t, address.port, async host => {
      const others = new Map([[2, { ...address, host }]])
      for (let i = 0; i < 2; i++) {
        const refusal = await askMembers({ clusterId: CLUSTER, ...security }, 1, others)
        assert.ok(refusal, 'the member has not responded')
      }
    })
  })
}

test('one note too many replaces the oldest', t => {
  const tick = ticker(t)
  // The notes of the other tests are older then.
  tick(2 * SILENT_MS)
  for (let i = 0; i <= NOTES_MAX; i++) {
    attempt(`many-${i}.test`, A)
    tick(1)
  }
  const firsts = [0, 1, NOTES_MAX].map(i => orderOf(`many-${i}.test`, A, B)[0])
  assert.deepEqual(firsts, [A, B, B])
})
