/** The parts of the product, each with its tests of all tiers and the installs that they need. */

export interface Part {
  /** Completes "Run it after a change to". */
  readonly subject: string
  /** Names for `.ci/install`. */
  readonly installs: readonly string[]
  /** Matches the sources of its test files. */
  readonly tests: RegExp
}

const CLIENTS = ['kcat', 'python', 'kafka']

export const PARTS: Readonly<Record<string, Part>> = {
  requests: {
    subject: "the broker's requests, groups or transactions, or its produce path",
    installs: CLIENTS,
    tests: /^broker\/test\/(kafka|chaos|history|groups|transactions|markers|round-trips|lasting)\//,
  },
  overload: {
    subject: 'the uploads of either broker, or how they refuse requests',
    installs: CLIENTS,
    tests: /^broker\/test\/overload\//,
  },
  clients: {
    subject: "the broker's listeners, security, quotas or protocol versions",
    installs: [...CLIENTS, 'postgres'],
    tests: /^broker\/test\/(clients|programs|network)\//,
  },
  logs: {
    subject: "the broker's logs, memory, maintenance or restore",
    installs: [...CLIENTS, 'ceph', 'buckets'],
    tests:
      /^broker\/test\/((log|fast|moments|restore|replica|soak|wide|upkeep|compaction)\/|[\w-]*memory)/,
  },
  leaderless: {
    subject: 'leaderless topics, stateless brokers, LeaderlessLog, or the rules of append()',
    installs: [...CLIENTS, 'ceph', 'buckets'],
    tests:
      /^(broker\/test\/(releases\/)?(leaderless|stateless)|test\/(store\/append\/|programs\/examples\/leaderless))/,
  },
  storage: {
    subject: 'tables, recovery, garbage collection or a kind of bucket',
    installs: ['ceph', 'buckets'],
    tests:
      /^test\/(shared\/bucket\/|store\/(cold|garbage|recovery|real-servers|s3)|simulation\/garbage)/,
  },
  disks: {
    subject: 'the log, a start, or another file of the dataDir',
    installs: ['disks'],
    tests: /^test\/(disks|main\/log)\//,
  },
  cluster: {
    subject: 'Raft, the connections between members, or a timeout',
    installs: ['network', 'ceph', 'buckets'],
    tests: /^test\/(simulation\/(core|nodes)|network|store\/cluster|programs\/chaos)\//,
  },
  procedures: {
    subject: "a cluster's creation, restore, split or retirement, or a guard against slips",
    installs: ['kcat'],
    tests: /^(test\/main\/(bootstrap|lineage|cli)\/|broker\/test\/cluster\/(slips|split))/,
  },
  upgrades: {
    subject: 'a stored or wire format, or the public API',
    installs: ['ceph'],
    tests: /^(broker\/)?test\/releases\//,
  },
  programs: {
    subject: 'the commands, examples, benchmarks or packages',
    installs: [...CLIENTS, 'postgres', 'pg', 'network', 'ceph', 'buckets'],
    tests: /^(test\/(main\/cli\/|programs\/(?!chaos))|broker\/test\/(bench|package)|tuning\/)/,
  },
}
