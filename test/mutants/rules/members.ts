/** What keeps an operator's slip from harming the members of a cluster. */
import type { Mutant } from '../mutant.ts'

const PLACEMENT = 'test/main/replication/group-placement.test.ts'
const CHANGES = 'test/simulation/nodes/member-changes.test.ts'

export const MEMBER_MUTANTS: readonly Mutant[] = [
  {
    rule: 'half of the next voters are no majority',
    file: 'src/main/replication/group-placement.ts',
    find: '2 * silent.length >= voters.length',
    replacement: '2 * silent.length > voters.length',
    test: [PLACEMENT, 'an acknowledgement from an earlier attempt'],
  },
  {
    rule: 'the next voters acknowledge an entry of this attempt',
    file: 'src/main/replication/group-placement.ts',
    find: ' || now() >= endsMs',
    replacement: '',
    test: [PLACEMENT, 'an acknowledgement from an earlier attempt'],
  },
  {
    rule: 'the leader of shard 0 dials its own new address',
    file: 'src/main/cluster/member-lists.ts',
    find: 'await transport.whyNotAt?.(self)',
    replacement: 'undefined',
    test: [CHANGES, 'checks its own new address'],
  },
  {
    rule: 'a leader keeps its watches',
    file: 'src/main/cluster/stale-watches.ts',
    find: '!node.isLeader(number)',
    replacement: 'true',
    test: ['test/simulation/nodes/stale-watches.test.ts', 'watches end on an isolated'],
  },
]
