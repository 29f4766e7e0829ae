/**
 * Goal: logins are bounded, addresses get equal shares, and a crowd of stalled clients locks nobody out.
 * Method: connections that are only an address and a signal, on a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { clock } from 'waymark/internal'
import { LoginPlaces, RESERVE_MS, RESERVE_PLACES } from '../../src/network/login-places.ts'
import { LOGIN_MS } from '../../src/network/stranger.ts'
import { stopTime } from '../logins/stopped-time.ts'

function sceneOf(t: TestContext, placesMax: number) {
  const time = stopTime(t, 0)
  const places = new LoginPlaces(placesMax)
  const granted: string[] = []
  /** @param name begins with a letter, which is its address */
  const arrive = (name: string, onGranted?: () => void) => {
    const ended = new AbortController()
    const applicant = { remoteAddress: name[0], signal: ended.signal }
    const grant = (): void => {
      granted.push(name)
      onGranted?.()
    }
    places.take(applicant).then(grant, () => {})
    return {
      succeed: () => places.release(applicant, true),
      close(): void {
        ended.abort()
        places.release(applicant, false)
      },
    }
  }
  return {
    ...{ time, arrive },
    all: (names: string) => names.split(' ').map(name => arrive(name)),
    /** Moves the clock. @returns the clients that have got a place since the last call */
    async after(ms: number): Promise<string> {
      time.advance(ms)
      await nextTurn()
      return granted.splice(0).join(' ')
    },
  }
}

test('the reserve goes slowly to the newest client, and only a success passes it on', async t => {
  const { all, after } = sceneOf(t, 1)
  const clients = all('a0 a1 a2 a3 a4 a5')
  assert.equal(await after(RESERVE_MS - 1), 'a0 a1')
  assert.equal(await after(1), 'a5')
  clients[5].succeed()
  assert.equal(await after(0), 'a4')
  clients[4].close()
  assert.equal(await after(RESERVE_MS - 1), '')
  assert.equal(await after(1), 'a3')
})

test('the other places go to the oldest and the newest in turn', async t => {
  const { all, after } = sceneOf(t, 1)
  const clients = all('a0 b1 c2 c3 d4 c5 e6')
  for (const next of [0, 2, 6, 3]) clients[next].close()
  assert.equal(await after(0), 'a0 b1 c2 e6 c3 c5')
})

test('the address with the fewest places goes first, and the newest among equals', async t => {
  const { all, after } = sceneOf(t, 2)
  all('a0 a1 a2 b3 b4 c5 a6 a7')
  assert.equal(await after(0), 'a0 a1 a2')
  assert.equal(await after(4 * RESERVE_MS), 'c5 b4 b3 a7')
})

test('the reserve has a limit, and a client that has gone leaves nothing behind', async t => {
  const { time, arrive, after } = sceneOf(t, 1)
  const clients = Array.from({ length: 2 * RESERVE_PLACES }, (_, i) => arrive(`a${i}`))
  assert.equal((await after(10 * LOGIN_MS)).split(' ').length, 1 + RESERVE_PLACES)
  for (const client of [clients[1], clients[2 * RESERVE_PLACES - 1]]) client.close()
  assert.equal(await after(0), `a${RESERVE_PLACES}`)
  assert.equal(time.timerCount, 1)
  for (const client of clients.slice(2)) client.close()
  assert.equal(time.timerCount, 0)
})

test('beside an endless stream of stalled clients, those of another address get in', async t => {
  const { arrive, after } = sceneOf(t, 8)
  let [holding, most] = [0, 0]
  for (let step = 0; step < (3 * LOGIN_MS) / RESERVE_MS; step++) {
    const isHealthy = step % 50 === 49
    const healthy = isHealthy ? arrive('b') : undefined
    for (let i = 0; i < 5; i++) {
      const stalled = arrive('a', () => {
        most = Math.max(most, ++holding)
        clock.setTimeout(() => {
          holding--
          stalled.close()
        }, LOGIN_MS)
      })
    }
    assert.equal((await after(RESERVE_MS)).includes('b'), isHealthy)
    healthy?.succeed()
  }
  assert.ok(most > 8 && most <= 8 + RESERVE_PLACES, `${most} stalled clients had a place`)
})
