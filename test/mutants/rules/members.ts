/** What keeps an operator's slip or a crowd from harming the members of a cluster. */
import type { Mutant } from '../mutant.ts'

const PLACEMENT = 'test/main/replication/group-placement.test.ts'
const CROWD = 'test/main/api/fetch-crowd.test.ts'
const GATE = 'test/main/net/bucket-gate.test.ts'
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
    rule: 'the wait for a learner does not hide dead voters',
    file: 'src/main/replication/group-placement.ts',
    find: 'blocks(unheard) ? unheard : false',
    replacement: 'false',
    test: [PLACEMENT, 'the wait for a learner does not hide'],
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
  {
    rule: 'no request is served before the buckets are compared',
    file: 'src/main/net/bucket-gate.ts',
    find: 'else if (!this.isOpen)',
    replacement: 'else if (false)',
    test: [GATE, 'a node that knows of a copy'],
  },
  {
    rule: 'no Raft message is taken before the buckets are compared',
    file: 'src/main/net/connection.ts',
    find: 'if (this.isOpen)',
    replacement: 'if (true)',
    test: [GATE, 'a node that knows of a copy'],
  },
  {
    rule: 'a waiver proves nothing of the bucket of a stateless node',
    file: 'src/main/net/bucket-gate.ts',
    find: "this.#verdicts.own === 'same' &&",
    replacement: "this.#verdicts.own !== 'waiting' &&",
    test: [GATE, 'each waiver for node 9'],
    isNameComputed: true,
  },
  {
    rule: 'a member whose bucket may be a copy commits no object',
    file: 'src/main/cluster/leader-client.ts',
    find: ' || this.#awaitsBucketProof(bytes)',
    replacement: '',
    test: ['test/store/cluster/bucket-copies.test.ts', 'a member on a copy holds'],
    isNameComputed: true,
  },
  {
    rule: "the proof of a member's earlier process does not count",
    file: 'src/main/net/peer-buckets.ts',
    find: 'this.#proven.delete(member)',
    replacement: '',
    test: [GATE, 'a member doubts its bucket'],
  },
  {
    rule: 'an unproven stateless node commits no object',
    file: 'src/main/cluster/member-server.ts',
    find: 'if (isUnproven)',
    replacement: 'if (false)',
    test: ['test/store/cluster/bucket-copies.test.ts', 'a stateless node on a copy'],
    isNameComputed: true,
  },
  {
    rule: 'a claim shows a new stateless node nothing',
    file: 'src/main/net/peer-buckets.ts',
    find: "before?.verdict === 'same'",
    replacement: 'true',
    test: [GATE, 'on a copy is refused'],
  },
  {
    rule: 'a scratch object that was deleted refuses nobody',
    file: 'src/main/net/bucket-gate.ts',
    find: ' || !evidence.keeps(id)',
    replacement: '',
    test: [GATE, 'a member that closes'],
  },
  {
    rule: 'a crowd shortens only the plans of late partitions',
    file: 'src/main/api/fetch-crowd.ts',
    find: 'this.#late.has(keyOf(one))',
    replacement: 'true',
    test: [CROWD, 'only partial fetches of late partitions'],
  },
  {
    rule: 'a fetch that keeps its order with writes is not sent again',
    file: 'src/main/api/fetch-crowd.ts',
    find: '!passesWrites || ',
    replacement: '',
    test: [CROWD, 'a late read fails if it is short already'],
  },
  {
    rule: 'a crowd shortens only partial fetches',
    file: 'src/main/api/fetch-crowd.ts',
    find: 'mayCut && isInCrowd',
    replacement: 'isInCrowd',
    test: [CROWD, 'only partial fetches of late partitions'],
  },
]
