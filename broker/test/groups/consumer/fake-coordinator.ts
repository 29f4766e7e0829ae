/** One group of the consumer protocol, with a clock that tests move, and its rows in memory. */

import { ConsumerGroup } from '../../../src/groups/consumer/consumer-group.ts'
import { type Consumer, memberRow } from '../../../src/groups/consumer/member-rows.ts'
import { notCoordinator } from '../../../src/groups/groups-partition.ts'
import { groupRow } from '../../../src/groups/rows.ts'
import { attempt } from '../../../src/requests/refusal-log.ts'
import { FakeClock } from '../fake-group.ts'
import { ConsumerMember, type HeartbeatFields } from './consumer-member.ts'
import { FakeTopics, fakeSettings, TIMES } from './fake-topics.ts'

const NO_ANSWER = { memberId: null, memberEpoch: 0, heartbeatIntervalMs: 0, assignment: null }

export class FakeCoordinator {
  readonly clock: FakeClock = new FakeClock()
  readonly topics: FakeTopics
  group: ConsumerGroup
  writes = 0
  readonly warnings: string[] = []
  /** Runs in place of each write. It may wait or throw, before or after it calls `write`. */
  aroundWrite: (write: () => void) => void | Promise<void> = write => write()
  #row: Uint8Array | undefined
  readonly #members = new Map<string, Uint8Array>()

  /** @param sizes the topics, with their numbers of partitions */
  constructor(sizes: Readonly<Record<string, number>> = { t: 4 }) {
    this.topics = new FakeTopics(sizes)
    this.group = this.#load()
  }

  /** Its principal is its id. */
  member(memberId: string, fields?: HeartbeatFields): ConsumerMember {
    const sender = { clientId: 'client', host: '127.0.0.1', principal: memberId }
    const send: ConsumerMember['send'] = async request => {
      let answer = {}
      const [outcome] = await attempt(async () => {
        answer = await this.group.heartbeat(request, sender)
      })
      return { throttleTimeMs: 0, ...outcome, ...NO_ANSWER, ...answer }
    }
    return new ConsumerMember(send, memberId, fields)
  }

  stored(): Consumer[] {
    return Array.from(this.#members, ([memberId, row]) => ({ memberId, ...memberRow.decode(row) }))
  }

  /** Another broker takes the group over, with nothing but its rows. */
  move(): void {
    this.group.drop(notCoordinator())
    this.group = this.#load()
  }

  #load(): ConsumerGroup {
    const { clock } = this
    return new ConsumerGroup(
      {
        ...fakeSettings(this.topics),
        now: () => clock.now,
        after: (ms, callback) => clock.after(ms, callback),
        times: () => TIMES,
        admit() {},
        onPostponed: ({ message }) => this.warnings.push(message),
        save: async (row, members) =>
          await this.aroundWrite(() => {
            this.writes++
            this.#row = groupRow.encode(row)
            for (const [id, member] of members) {
              if (member === undefined) this.#members.delete(id)
              else this.#members.set(id, memberRow.encode(member))
            }
          }),
      },
      this.#row && groupRow.decode(this.#row),
      this.stored(),
    )
  }
}
