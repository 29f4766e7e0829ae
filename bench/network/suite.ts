/** The suite `network`: the scenarios of test/network, beside etcd. */
import { runScenario, whyNoNetwork } from '../../test/network/rig/isolate.ts'
import type { Job, Settings } from '../../test/network/scenarios.ts'
import { BUILDS_FLAG, casesOfBuilds } from '../harness/build.ts'
import { UsageError } from '../harness/flags.ts'
import type { Case } from '../harness/measure.ts'
import { defineSuite } from '../harness/suite.ts'
import { atMost, type Target } from '../harness/targets.ts'
import { ETCD, findEtcd } from '../store/peers/peers.ts'

interface Workload {
  readonly title: string
  readonly scenario: Job['scenario']
  readonly targets?: readonly Target[]
  /** etcd has neither a bucket nor producers. */
  readonly isWithoutEtcd?: boolean
}

const NO_FAILURE = atMost('failed', 0)
/** An election timeout is drawn from 1 to 2 s, and the earlier of two members stands. */
const ONE_ELECTION = atMost('seconds', 1.5)
/** The details of which the worst round counts, and not the median. */
const FAULTS = ['failed', 'elections']

const WORKLOADS: Readonly<Record<string, Workload>> = {
  'round-trips': { title: 'The round trips of lone calls, at 100 ms', scenario: 'roundTrips' },
  'far-reads': {
    title: 'The round trips of a linearizable read, at 320 ms',
    scenario: 'farReads',
    targets: [NO_FAILURE, atMost('read, leader', 2), atMost('read, follower', 2)],
  },
  'catch-up': {
    title: 'What the leader sends while a member catches up on 2.4 MB',
    scenario: 'catchUp',
    targets: [NO_FAILURE, atMost('MB sent', 10)],
  },
  'name-server': {
    title: 'A member restarts and writes, while each name lookup takes 5 s',
    scenario: 'deadNameServer',
    targets: [NO_FAILURE, atMost('seconds', 10)],
  },
  burst: {
    title: '2.4 MB of writes at once on 10 Mbit/s',
    scenario: 'burst',
    targets: [NO_FAILURE, atMost('elections', 0)],
  },
  vanish: {
    title: 'A silent leader is replaced',
    scenario: 'vanishedLeader',
    targets: [ONE_ELECTION],
  },
  'vanish-busy': {
    title: 'A silent leader is replaced under load',
    scenario: 'vanishedBusyLeader',
    targets: [ONE_ELECTION],
  },
  'dead-pool': {
    title: 'Three uploads in turn, or 16 at once, after all pooled connections have died',
    scenario: 'deadPool',
    targets: [atMost('seconds', 3), atMost('seconds of a burst', 3)],
    isWithoutEtcd: true,
  },
  'slow-bucket': {
    title: 'The new connections of 640 uploads, of which every 50th is slow',
    scenario: 'slowBucket',
    isWithoutEtcd: true,
  },
  isolated: {
    title: 'A broker without its peers lets its producer go',
    scenario: 'isolatedBroker',
    targets: [atMost('seconds', 5)],
    isWithoutEtcd: true,
  },
}

export const suite = defineSuite({
  workloads: Object.fromEntries(
    Object.entries(WORKLOADS).map(([name, { title }]) => [name, title]),
  ),
  rounds: 3,
  flags: { builds: BUILDS_FLAG },
  notes: `It needs Linux, root, and the packages iproute2, nftables, vde-switch and vde-wirefilter.
etcd must be in the PATH. The hosts are namespaces without a link to the machine's network.

Example: npm run bench -- network --only round-trips,burst`,

  async run(run, { builds }) {
    const obstacle = whyNoNetwork()
    if (obstacle !== undefined) throw new UsageError(obstacle)
    const hasEtcd = findEtcd(run, '3 members with --pre-vote, without TLS; its JSON API')
    for (const [workload, { scenario, targets, isWithoutEtcd }] of Object.entries(WORKLOADS)) {
      if (!run.wants(workload)) continue
      const caseOf = (settings: Settings): Case => ({
        ...{ workload, variant: 'default timeouts' },
        async run() {
          const all = Object.entries(await runScenario({ scenario, ...settings }, run.directory))
          const details = Object.fromEntries(all.filter(([name]) => !FAULTS.includes(name)))
          const maxima = Object.fromEntries(all.filter(([name]) => FAULTS.includes(name)))
          return { operations: 1, elapsedMs: 1, details, maxima }
        },
      })
      const cases = casesOfBuilds(builds, ({ checkout }) => [{ ...caseOf({ checkout }), targets }])
      if (hasEtcd && !isWithoutEtcd) cases.push({ ...caseOf({ isEtcd: true }), store: ETCD })
      await run.measure(...cases)
    }
  },
})
