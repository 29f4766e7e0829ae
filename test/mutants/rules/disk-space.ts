/** A node never needs disk space in order to free some, and every error of its cache is a miss. */
import type { Mutant } from '../mutant.ts'

const FREEING = 'test/main/log/freeing.test.ts'
const FULL_DISKS = 'test/store/space/full-disks.test.ts'
const MANIFESTS = [
  'test/main/replication/group-log.test.ts',
  'the manifests of a group without rows',
] as const

export const DISK_SPACE_MUTANTS: readonly Mutant[] = [
  {
    rule: 'rows stay out of the reserve of the log',
    file: 'src/main/log/segment-writer.ts',
    find: 'const reserveBytes = sizes.reserveOf(newest.sizeBytes)',
    replacement: 'const reserveBytes = 0',
    test: [FREEING, 'rows leave a quarter'],
  },
  {
    rule: 'a failed preallocation keeps no bytes',
    file: 'src/main/log/segment-pipeline.ts',
    find: 'await files.remove(name).catch(() => undefined)',
    replacement: '',
    test: [FREEING, 'a failed preallocation keeps no bytes'],
  },
  {
    rule: 'a power cut leaves all copies in the newest segment, or none',
    file: 'src/main/log/segment-writer.ts',
    find: 'this.#filling.isAtomic = true',
    replacement: '',
    test: [FREEING, 'no power cut while a full log frees'],
  },
  {
    rule: 'the head of an atomic round is written after a sync of the rest',
    file: 'src/main/log/segment-writer.ts',
    find: 'error || file.syncsWrites ? synced(error) : file.sync(synced)',
    replacement: 'synced(error)',
    test: [FREEING, 'no power cut while a full log frees'],
  },
  {
    rule: 'a later append shows that copies were on disk',
    file: 'src/main/log/segment-writer.ts',
    find: '    append()\n    this.#seal()',
    replacement: '    append()',
    test: [FREEING, 'a damaged copy in the newest segment'],
  },
  {
    rule: 'a leader holds rows for which its disk has no room',
    file: 'src/main/replication/waiting-rows.ts',
    find: 'const count = this.#admit(proposals, 0)',
    replacement: 'const count = proposals.length',
    test: [FULL_DISKS, 'a burst that is larger than the disk'],
  },
  {
    rule: 'a follower takes no rows for which its disk has no room',
    file: 'src/main/replication/waiting-rows.ts',
    find: 'const count = this.#admit(entries, known)',
    replacement: 'const count = entries.length',
    test: [FULL_DISKS, 'rows in flight that the full quorum of 3'],
    isNameComputed: true,
  },
  {
    rule: 'a leader rejects writes while its quorum is full',
    file: 'src/main/shard/commit.ts',
    find: 'if (owner.node.isQuorumFull(number)) {',
    replacement: 'if (false) {',
    test: [FULL_DISKS, 'a leader of 3 rejects writes'],
    isNameComputed: true,
  },
  {
    rule: 'a leader gives up a group whose rows its quorum cannot take',
    file: 'src/main/replication/full-members.ts',
    find: 'if (heir !== undefined) core.abdicate(heir)',
    replacement: '',
    test: [FULL_DISKS, 'rows in flight that the full quorum of 3'],
    isNameComputed: true,
  },
  {
    rule: 'a full disk flushes the shards that hold the oldest segment',
    file: 'src/main/storage/flush-schedule.ts',
    find: ' && !log.isFull',
    replacement: '',
    test: [FULL_DISKS, 'a burst that is larger than the disk'],
  },
  {
    rule: 'a full disk drops no cached table while the bucket is down',
    file: 'src/main/cluster/cache-yield.ts',
    find: "check.status === 'fulfilled' &&",
    replacement: 'check &&',
    test: [FULL_DISKS, 'keeps its cache while'],
  },
  {
    rule: 'a full disk drops cached tables',
    file: 'src/main/cluster/cluster-node.ts',
    find: 'options.storage.tables.cache.yieldSpace(sizeBytes)',
    replacement: 'sizeBytes',
    test: [FULL_DISKS, 'a cache that has filled the disk'],
  },
  {
    rule: 'manifests are cut only from a log without rows',
    file: 'src/main/replication/group-log.ts',
    find: 'if (kind === ENTRY_KIND.rows) return',
    replacement: '',
    test: MANIFESTS,
  },
  {
    rule: 'a manifest is cut only when it is installed',
    file: 'src/main/replication/group-log.ts',
    find: 'if (!equalBytes(payload, installed)) return',
    replacement: '',
    test: MANIFESTS,
  },
  {
    rule: 'the newest manifest stays an entry of the log',
    file: 'src/main/replication/group-log.ts',
    find: 'this.cut(index - 1, commit)',
    replacement: 'this.cut(index, commit)',
    test: MANIFESTS,
  },
  {
    rule: 'a failed read of a cached table is a miss',
    file: 'src/workers/io/table-fetch.ts',
    find: "  } catch {\n    // An error that is not the disk's",
    replacement:
      "  } catch (error) {\n    if (!isCorruption(error)) throw error\n    // Not the disk's",
    test: ['test/store/space/cache-errors.test.ts', 'EIO from fstatSync'],
    isNameComputed: true,
  },
  {
    rule: 'a log without reserve borrows the spare space of the dataDir',
    file: 'src/main/log/segment-pipeline.ts',
    find: 'return spareSpace.borrow(make)',
    replacement: 'return make()',
    test: ['test/main/log/freeing.test.ts', 'borrows the spare space'],
  },
]
