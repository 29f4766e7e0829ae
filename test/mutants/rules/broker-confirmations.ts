/** The broker saves a round trip only where another step confirms what it has read. */
import type { Mutant } from '../mutant.ts'

const LAG = 'broker/test/round-trips/lagging-replica.test.ts'
const TOPICS = 'broker/test/round-trips/outdated-topics.test.ts'
const DEPOSED = 'broker/test/round-trips/deposed-coordinator.test.ts'

export const BROKER_CONFIRMATION_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a shipment confirms its leader unless it covers only the replica',
    file: 'src/main/api/metastore-calls.ts',
    find: "scope === 'replica'",
    replacement: 'true',
    test: ['test/store/cluster/ship-tail.test.ts', 'confirms neither a shipment'],
  },
  {
    rule: "a transaction's row is confirmed if nothing is written",
    file: 'broker/src/transactions/ledger.ts',
    find: '!writes && read !== unconfirmed',
    replacement: '!writes',
    test: [LAG, 'is not described by'],
  },
  {
    rule: 'a change is repeated if the confirmation finds another row',
    file: 'broker/src/transactions/ledger.ts',
    find: '!writes && isUnchanged(read, current)',
    replacement: '!writes',
    test: [LAG, 'is not described by'],
  },
  {
    rule: "the write of a transaction's row compares it",
    file: 'broker/src/transactions/ledger.ts',
    find: '(rows, [read], writes',
    replacement: '(rows, [], writes',
    test: [LAG, 'is made again, and loses nothing'],
  },
  {
    rule: "a transaction's row is confirmed by a quorum",
    file: 'broker/src/transactions/ledger.ts',
    find: 'await rows.get(key, {',
    replacement: "await rows.get(key, { consistency: 'leader',",
    test: [DEPOSED, 'a deposed coordinator'],
  },
  {
    rule: 'a commit that the replica lacks is shipped with a confirmation',
    file: 'broker/src/transactions/finishing.ts',
    find: 'this.#shard, isInReplica)',
    replacement: 'this.#shard, true)',
    test: [LAG, 'a commit that the replica lacks'],
  },
  {
    rule: 'the absence of a hold is confirmed',
    file: 'broker/src/transactions/holds.ts',
    find: ' ?? (await readHold())',
    replacement: '',
    test: [LAG, 'a commit that the replica lacks'],
  },
  {
    rule: 'offsets of another leader are shipped with a confirmation',
    file: 'broker/src/transactions/notices.ts',
    find: 'released.every(Boolean)',
    replacement: 'true',
    test: [LAG, 'offsets that another leader'],
  },
  {
    rule: 'a hold is written in the term of its reads',
    file: 'broker/src/transactions/holds.ts',
    find: 'if (fence.term !== term) throw notCoordinator()',
    replacement: '',
    test: [LAG, 'no hold is written'],
  },
  {
    rule: 'the deletion of an earlier notice delivers nothing',
    file: 'broker/src/transactions/notices.ts',
    find: 'isWritten = Buffer.compare(value, notice) === 0',
    replacement: 'isWritten = true',
    test: [LAG, 'only with its own deletion'],
  },
  {
    rule: 'a watch that fails delivers no notice',
    file: 'broker/src/transactions/notices.ts',
    find: ') await polled',
    replacement: ') return',
    test: [LAG, 'only with its own deletion'],
  },
  {
    rule: 'stable offsets come from a snapshot without holds',
    file: 'broker/src/groups/offset-reads.ts',
    find: 'for await (const _ of holds) return undefined',
    replacement: '',
    test: [LAG, 'read under a hold'],
  },
  {
    rule: 'a coordinator confirms its replica before it reads offsets',
    file: 'broker/src/groups/offset-reads.ts',
    find: 'else if (term !== undefined) await rows.hasMany([groupKey(groupId)])',
    replacement: '',
    test: [DEPOSED, 'a deposed coordinator'],
  },
  {
    rule: 'offsets are fetched again if the topics were outdated',
    file: 'broker/src/requests/in-cluster.ts',
    find: 'topics.revision === revision ? first',
    replacement: 'true ? first',
    test: [TOPICS, 'does not get the offset'],
  },
  {
    rule: 'offsets are committed again if their topic was replaced',
    file: 'broker/src/requests/in-cluster.ts',
    find: 'isSameTopic && !isDenied',
    replacement: '!isDenied',
    test: [TOPICS, 'a commit reaches the topic'],
  },
  {
    rule: 'a commit that could make a group waits for the registry',
    file: 'broker/src/requests/in-cluster.ts',
    find: ' || !(await groups.isLoaded(content.groupId))',
    replacement: '',
    test: [TOPICS, 'makes no group'],
  },
  {
    rule: 'a commit for several topics waits for the registry',
    file: 'broker/src/requests/in-cluster.ts',
    find: 'if (content.topics.length !== 1) return undefined',
    replacement: '',
    test: [TOPICS, 'a commit is one write'],
  },
  {
    rule: 'a row that the replica lacks is a changed row',
    file: 'broker/src/transactions/ledger.ts',
    find: ': before === now',
    replacement: ': true',
    test: [LAG, 'lacks altogether'],
  },
  {
    rule: 'only a prepared row shows that the replica has the commit',
    file: 'broker/src/transactions/finishing.ts',
    find: ' && isPrepared(found)',
    replacement: '',
    test: [LAG, 'still ongoing in the replica'],
  },
]
