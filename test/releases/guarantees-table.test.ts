/**
 * Goal: every guarantee and default that the manual of a release states for the store has a test.
 * Method: a table of the guarantees with the tests that show them, which must exist; the defaults
 * of each manual, compared with those of today. A new release adds its lines, and changes none.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { allSettings } from '../../src/main/config/settings.ts'
import { checkOptions } from '../../src/main/options/options.ts'
import { checkReplicaOptions } from '../../src/main/read-replica/replica-options.ts'

const ROOT = join(import.meta.dirname, '../../..')
const OWN = 'releases/guarantees'

/** By the name in the manuals: the first release that states it, and tests as `file: title`. */
const GUARANTEES: Record<string, [since: string, ...tests: string[]]> = {
  Durable: [
    '0.1.0',
    `${OWN}: an acknowledged write outlasts a crash`,
    'store/cluster/failover: leaders that are cut off lose no acknowledged write',
  ],
  Linearizable: [
    '0.1.0',
    'store/cluster/consistency: a linearizable read at any node sees the write',
    'store/cluster/failover: no reader sees rows of a leader without a majority',
  ],
  'Quick to fail over': [
    '0.1.0',
    'store/cluster/failover: calls under way to a leader that hangs end when another one leads',
    'store/cold/failover: the first commits after a failover make no get',
  ],
  'In order': [
    '0.1.0',
    `${OWN}: a crash leaves no write without those that were called before it`,
    `${OWN}: a replica and a restore have no write without those before it`,
    `${OWN}: watches and snapshots see writes in the order of their calls`,
  ],
  'In order at any node, also while leadership moves': [
    '0.2.0',
    'store/cluster/order: appends keep their order while leadership goes round',
    'store/cold/write-order: in a cluster, calls pass only if their node and the leader say',
  ],
  Atomic: ['0.1.0', `${OWN}: a write is applied whole and once, and a refused one changes nothing`],
  'Applied once': [
    '0.1.0',
    `${OWN}: a write is applied whole and once, and a refused one changes nothing`,
    'store/cluster/failover: a write with a request id is applied once, whoever leads',
  ],
  Bounded: [
    '0.1.0',
    'store/compaction: with compactions stuck, writes slow, then are refused',
    'store/cold-reads: the local cache stays within its bytes',
  ],
  Checked: [
    '0.1.0',
    'store/cold-reads: damage anywhere in a cached table is repaired from the bucket',
    'store/cold-reads: damage in the bucket as well is CORRUPTION naming file, block and offset',
  ],
  Restorable: [
    '0.1.0',
    'store/tail-shipping: what is acknowledged is in the bucket an interval later',
    'store/recovery/restore: the tail goes on where the manifest ends',
    'store/recovery/restore: is restored as it was, whatever came later',
  ],
  'One state': [
    '0.1.0',
    `${OWN}: a read sees one state, without the writes that were called after it`,
    `${OWN}: a long read keeps its state while its tables are compacted away`,
    'store/one-state: a long read sees one state',
  ],
  'A read waits for the commit of earlier writes': [
    '0.1.0',
    `${OWN}: a read is answered when the writes that were called before it are committed`,
    'store/passing-reads: by default, reads other than lookups wait for all earlier writes',
  ],
  'Snapshots keep their rows': [
    '0.1.0',
    'store/snapshots: see old values and deleted rows over writes, flushes and compactions',
    'store/snapshots: have what was acknowledged, and nothing that is under way',
  ],
  'Synchronous reads never wait for the bucket': [
    '0.1.0',
    'store/snapshots: getSync is UNAVAILABLE exactly while it would need the bucket',
  ],
  'close() answers earlier calls': [
    '0.1.0',
    'store/cold-reads: close() while reads wait for the bucket ends, and answers them',
  ],
  'Garbage stays for its delay': ['0.1.0', 'store/compaction: nothing younger than the delay is'],
  'The defaults of calls': ['0.1.0', `${OWN}: by default misaligned extents are dropped`],
  'Each call answers as its table says': [
    '0.1.0',
    'store/metastore-property: random operations answer as the model does',
  ],
  'A watch misses no change': [
    '0.2.0',
    'store/cluster/watches: readers at all nodes have what a scan has',
  ],
  'Writes that wait for room keep their order': [
    '0.2.0',
    'main/api/call-options: calls keep their order, whether they wait or not',
    'main/api/call-options: a write that has waited in vain is not applied',
  ],
  'A write for another term is refused': [
    '0.2.0',
    'store/cluster/failover: a write for a leadership that is over is refused at every node',
  ],
  'Arguments and results are yours': [
    '0.3.0',
    'main/api/caller-bytes: one node: cold reads, reads behind writes, a read replica, and writes',
  ],
  'Awaited reads do not block the process': [
    '0.3.0',
    'main/api/shared-thread: let a commit and a timer go on',
  ],
  'shipTail() puts all acknowledged writes into the bucket': [
    '0.3.0',
    'store/ship-tail: a restore and a replica find what was shipped',
  ],
  'A write within writeRoomMax fits': [
    '0.4.0',
    'store/broker-calls: a write within writeRoomMax is taken, and a larger one is not',
  ],
  'Long reads let other calls go on': [
    '0.4.0',
    'store/read-costs/walks: no page grows with the log',
  ],
  'Complete after `close()`': [
    '0.9.0',
    'store/final-upload: close() ships all acknowledged writes, also those in flight at the call',
    'store/final-upload: close() resolves when the bucket hangs or fails, and tells what is missing',
    'store/cluster/final-upload: under load leave all acknowledged writes in the bucket',
  ],
  'Appended once': [
    '0.9.0',
    'store/append/append: a repeat returns the first result, and other batches are a conflict',
    'store/append/stored: a forgotten result never appends twice',
    'store/append/cluster: the store retries a response that a failover has lost',
    'store/append/cluster: producers that retry through other nodes have each batch once',
  ],
  'A waiting fetch misses no append': [
    '0.9.0',
    'store/append/plan-fetch: an append between the read of a fetch and its wait is not missed',
    'store/append/cluster: is woken on every node, also after a failover',
  ],
}

const MIB = 1024 * 1024
/** The defaults that each release has added to its manual. */
const DEFAULTS = {
  '0.1.0': {
    ...{ shards: 8, durability: 'fsync', workers: Math.max(1, availableParallelism() - 1) },
    ...{ ioThreads: { min: 1, max: 2 }, flushIntervalMs: 600_000, tailIntervalMs: 5000 },
    ...{ memtableBytesMax: 32 * MIB, logBytesMax: 1024 * MIB, cacheBytesMax: 4096 * MIB },
    ...{ blockCacheBytesMax: 64 * MIB, tableMemoryBytesMax: 256 * MIB, compression: 'lz4' },
    ...{ garbageDelayMs: 3_600_000, garbageIntervalMs: 600_000, preregistrationTtlMs: 3_600_000 },
    ...{ readPath: 'auto', electionTimeoutMs: 1000, refreshIntervalMs: 5000, leaseMs: 60_000 },
  },
  '0.2.0': {
    ...{ overload: 'fail', takeOver: false, openTimeoutMs: 30_000 },
    ...{ replicationFactor: 3, heartbeatIntervalMs: 100, readLeases: false },
  },
  '0.4.0': { repeatSlowRequests: true },
  '0.5.0': { writeOrder: 'shard' },
  '0.6.0': { readOrder: 'shard' },
  '0.9.0': { uploadOnCloseMs: 5000, producerTtlMs: 86_400_000 },
  '0.10.0': { sharedObjects: false },
}

test('each guarantee has tests that exist', () => {
  for (const [name, [since, ...tests]] of Object.entries(GUARANTEES)) {
    assert.ok(tests.length > 0, name)
    for (const one of tests) {
      const at = one.indexOf(': ')
      const source = readFileSync(join(ROOT, `test/${one.slice(0, at)}.test.ts`), 'utf8')
      assert.ok(source.includes(one.slice(at + 2)), `"${name}" of ${since} has lost ${one}`)
    }
  }
})

test("the manual's list of guarantees is in the table, and has lost none", () => {
  const page = readFileSync(join(ROOT, 'docs/concepts.md'), 'utf8')
  const list = page.split('\n## ').find(section => section.startsWith('Guarantees')) ?? ''
  const names = [...list.matchAll(/^- \*\*(.+?)\.\*\*/gm)].map(([, name]) => name)
  for (const name of names) assert.ok(name in GUARANTEES, `"${name}" has no test`)
  const kept = ['Durable', 'Linearizable', 'Atomic', 'In order', 'Applied once']
  for (const name of [...kept, 'Quick to fail over', 'Bounded', 'Checked', 'Restorable']) {
    assert.ok(names.includes(name), `"${name}" is gone`)
  }
})

test('options have the defaults of the release that brought them', () => {
  const place = { dataDir: 'unused', objectStore: 'memory:unused' }
  const members = [1, 2, 3].map(nodeId => ({ nodeId, host: '127.0.0.1', port: 4100 + nodeId }))
  const listen = { host: '127.0.0.1', port: 4101 }
  const clusterId = '11111111-1111-4111-8111-111111111111'
  const cluster = { nodeId: 1, listen, members, secret: 'a secret of the tests' }
  const today: Record<string, unknown> = {
    ...allSettings({}),
    ...checkOptions({ ...place, clusterId, cluster }).cluster,
    ...checkReplicaOptions({ ...place, clusterId }),
  }
  for (const [release, defaults] of Object.entries(DEFAULTS)) {
    for (const [name, value] of Object.entries(defaults)) {
      assert.deepEqual(today[name], value, `${name} of ${release}`)
    }
  }
})
