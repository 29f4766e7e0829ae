/**
 * Consumers that behave as clients do come, leave and die at random. Whatever happens:
 *  - the generations that a consumer sees rise, and each has one leader;
 *  - a consumer gets the share that the leader of its generation gave it, or an error that clients
 *    know what to do about;
 *  - soon after the last change, all that live are in one generation, and nobody else is.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { atOnce } from '../../src/base/in-slices.ts'
import { ERROR, KafkaError } from '../../src/protocol/errors.ts'
import type { JoinGroupResponse } from '../../src/protocol/messages/groups.ts'
import {
  type FakeGroup,
  fakeGroup,
  heartbeat,
  join,
  protocols,
  REBALANCE_MS,
  SESSION_MS,
  sync,
} from './fake-group.ts'

const HEARTBEAT_MS = 3000
const CONSUMERS = 4
/** After these, a consumer joins again: with its id, or without if that is unknown. */
const JOIN_AGAIN: ReadonlySet<number> = new Set([
  ...[ERROR.REBALANCE_IN_PROGRESS, ERROR.ILLEGAL_GENERATION, ERROR.COORDINATOR_NOT_AVAILABLE],
])

/** The leader of each generation. */
type Leaders = Map<number, string>

class Consumer {
  readonly #fake: FakeGroup
  readonly #leaders: Leaders
  readonly #version: number
  readonly #instance: string | null
  #memberId = ''
  #generation = 0
  #isGone = false
  share: string | undefined

  constructor(fake: FakeGroup, leaders: Leaders, version: number, instance: string | null) {
    this.#fake = fake
    this.#leaders = leaders
    this.#version = version
    this.#instance = instance
  }

  get name(): string {
    return `${this.#generation} ${this.#memberId}`
  }

  /** Its process is killed. */
  die(): void {
    this.#isGone = true
  }

  leave(): void {
    this.#isGone = true
    if (this.#memberId === '') return
    const name = { memberId: this.#memberId, groupInstanceId: this.#instance }
    const [code] = atOnce(this.#fake.group.leave([name]))
    assert.ok(code === ERROR.NONE || code === ERROR.UNKNOWN_MEMBER_ID)
  }

  async run(): Promise<void> {
    while (!this.#isGone) {
      try {
        await this.#join()
        while (!this.#isGone) {
          await new Promise<void>(resolve => this.#fake.clock.after(HEARTBEAT_MS, resolve))
          if (!this.#isGone) heartbeat(this.#fake, this.#named())
        }
      } catch (error) {
        if (!(error instanceof KafkaError)) throw error
        this.share = undefined
        if (error.code === ERROR.UNKNOWN_MEMBER_ID) this.#memberId = ''
        // Another consumer has taken its name: this one was meant to be gone.
        else if (error.code === ERROR.FENCED_INSTANCE_ID) assert.ok(this.#isGone)
        else assert.ok(JOIN_AGAIN.has(error.code), error.message)
      }
    }
  }

  #named(): { memberId: string; generationId: number; groupInstanceId: string | null } {
    const [memberId, groupInstanceId] = [this.#memberId, this.#instance]
    return { memberId, generationId: this.#generation, groupInstanceId }
  }

  async #join(): Promise<void> {
    const joined = await join(
      this.#fake,
      { memberId: this.#memberId, groupInstanceId: this.#instance, protocols: protocols('range') },
      this.#version,
    )
    if (this.#isGone) return
    this.#memberId = joined.memberId
    if (joined.errorCode === ERROR.MEMBER_ID_REQUIRED) return await this.#join()
    this.#check(joined)
    this.#generation = joined.generationId
    const isLeader = joined.leader === joined.memberId && !joined.skipAssignment
    const shares = isLeader ? joined.members.map(({ memberId }) => memberId) : []
    const share = await sync(
      this.#fake,
      this.#named(),
      Object.fromEntries(shares.map(id => [id, `${joined.generationId} ${id}`])),
    )
    if (this.#isGone) return
    this.share = share
    // A static member that is back has the share of its former id.
    const own = this.#instance === null ? this.name : `${this.#generation} `
    assert.ok(share.startsWith(own), `${this.name} got ${share}`)
  }

  #check({ generationId, leader, memberId, members }: JoinGroupResponse): void {
    assert.ok(generationId >= this.#generation, 'a generation went back')
    assert.equal(members.length > 0, leader === memberId, 'only the leader is told the members')
    const known = this.#leaders.get(generationId) ?? leader
    this.#leaders.set(generationId, leader)
    if (this.#instance === null) assert.equal(leader, known, 'a generation has two leaders')
  }
}

const step = fc.record({
  consumer: fc.nat(CONSUMERS - 1),
  action: fc.constantFrom('start', 'leave', 'die', 'storage fails', 'storage is slow'),
  thenMs: fc.constantFrom(0, 0, 1, HEARTBEAT_MS, SESSION_MS, REBALANCE_MS),
})

async function check(
  steps: { consumer: number; action: string; thenMs: number }[],
  version: number,
  isStatic: boolean,
  initialDelayMs: number,
): Promise<void> {
  let failures = 0
  let saveMs = 0
  const fake = fakeGroup({
    initialDelayMs,
    async save() {
      const ms = saveMs
      saveMs = 0
      if (ms > 0) await new Promise<void>(resolve => clock.after(ms, resolve))
      if (failures > 0 && failures-- > 0) {
        throw new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, 'the store fails')
      }
    },
  })
  const { clock, group } = fake
  const leaders: Leaders = new Map()
  const consumers = new Map<number, Consumer>()
  const running: Promise<void>[] = []
  for (const { consumer: number, action, thenMs } of steps) {
    const consumer = consumers.get(number)
    if (action === 'storage fails') {
      failures++
    } else if (action === 'storage is slow') {
      saveMs = 2 * HEARTBEAT_MS
    } else if (action === 'start') {
      if (consumer !== undefined) continue
      const started = new Consumer(fake, leaders, version, isStatic ? `static ${number}` : null)
      consumers.set(number, started)
      running.push(started.run())
    } else {
      if (action === 'leave') consumer?.leave()
      else consumer?.die()
      consumers.delete(number)
    }
    await clock.pass(thenMs)
  }

  await clock.pass(2 * (REBALANCE_MS + SESSION_MS))
  const members = group.row().members.map(({ memberId }) => memberId)
  const { generation } = group.row()
  const alive = [...consumers.values()].map(({ name }) => name)
  assert.deepEqual(members.map(id => `${generation} ${id}`).sort(), alive.sort())
  assert.equal(group.state, alive.length === 0 ? 'Empty' : 'Stable')
  for (const { share } of consumers.values()) assert.notEqual(share, undefined)

  for (const consumer of consumers.values()) consumer.die()
  group.drop(new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, 'the test ends'))
  await clock.pass(2 * HEARTBEAT_MS)
  await Promise.all(running)
  assert.equal(clock.timers, 0)
}

test('consumers that come and go at random', { timeout: 120_000 }, async () => {
  const steps = fc.array(step, { maxLength: 30 })
  const version = fc.constantFrom(3, 5, 9)
  const delay = fc.constantFrom(0, 500)
  const property = fc.asyncProperty(steps, version, fc.boolean(), delay, check)
  await fc.assert(property, { numRuns: Number(process.env.WAYMARK_PROPERTY_RUNS ?? 100) })
})
