/** The Raft core alone: three members in one thread, no disk, no network, messages as objects. */
import type { Proposal } from '../../src/main/raft/entry.ts'
import { type BenchContext, sized } from '../bench-context.ts'
import { RaftMembers } from '../raft-members.ts'
import { Random } from '../random.ts'
import { SHORT_CALLS_A_SAMPLE, timeLoop } from '../time-loop.ts'

const PAYLOAD_BYTES = 128
/** With the one of the warm-up, less than an election timeout. */
const TICKS = 4
const TICKS_A_SAMPLE = 100
const SEED = 42

export async function runRaft(context: BenchContext): Promise<void> {
  if (context.wants('raft-commit')) {
    for (const batch of context.isSmall ? [64] : [1, 64, 1024]) await commits(context, batch)
  }
  if (context.wants('raft-tick')) await ticks(context)
}

/** A leader proposes a batch, and the next when all three have applied it. */
async function commits(context: BenchContext, batch: number): Promise<void> {
  const entries = sized(context, 500_000, 2_000)
  const random = new Random(SEED)
  const members = new RaftMembers(below => random.below(below))
  const proposals = Array.from(
    { length: batch },
    (): Proposal => ({ kind: 1, payload: new Uint8Array(PAYLOAD_BYTES) }),
  )
  await context.measure({
    workload: 'raft-commit',
    variant: `3 members, ${batch} a batch`,
    unit: 'entries',
    operationBytes: PAYLOAD_BYTES,
    run: () =>
      timeLoop({
        calls: Math.ceil(entries / batch),
        operationsACall: batch,
        callsASample: Math.ceil(SHORT_CALLS_A_SAMPLE / batch),
        now: () => {
          const before = members.applied[2]
          members.leader.propose(proposals)
          members.settle()
          return members.applied[2] - before
        },
        check: (applied, _, answers) => answers.expect(applied, batch),
      }),
  })
}

/** Many groups with nothing to do: a tick of each, the heartbeats that follow and their answers. */
async function ticks(context: BenchContext): Promise<void> {
  const count = sized(context, 10_000, 100)
  const random = new Random(SEED)
  const all = Array.from({ length: count }, () => new RaftMembers(below => random.below(below)))
  const heartbeats = (members: RaftMembers): void => {
    members.leader.tick(0)
    members.settle()
  }
  const waiting = ({ groups }: RaftMembers): void => {
    groups[1].tick(0)
    if (groups[1].hasReady()) throw new Error('a follower wants something in a quiet group')
  }
  const cases = [
    // To two followers and back.
    { variant: 'leaders, with heartbeats and answers', tick: heartbeats, messages: 4 },
    { variant: 'followers that wait', tick: waiting, messages: 0 },
  ]
  for (const { variant, tick, messages } of cases) {
    await context.measure({
      workload: 'raft-tick',
      variant: `${count} groups, ${variant}`,
      unit: 'ticks of a group',
      // Followers that had heard nothing for an election timeout would campaign.
      prepare: () => all.forEach(heartbeats),
      run: () =>
        timeLoop({
          calls: count * TICKS,
          callsASample: TICKS_A_SAMPLE,
          now: i => {
            const members = all[i % count]
            const before = members.messages
            tick(members)
            return members.messages - before
          },
          check: (sent, _, answers) => answers.expect(sent, messages),
        }),
    })
  }
}
