/**
 * The suite `append`: the two calls of a broker without partition leaders, beside PostgreSQL. Both
 * stores sync each commit, and are called from this process. The CPU time of a call counts this
 * process, and all processes of PostgreSQL's server or of Waymark's members.
 */
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import { SHARDS_DEFAULT } from '../../src/main/options/options.ts'
import { integer, toggle } from '../harness/flags.ts'
import { machine } from '../harness/machine.ts'
import { WAYMARK } from '../harness/measure.ts'
import { defineSuite, type Run } from '../harness/suite.ts'
import { INSTALL_PEERS } from '../store/peers/peers.ts'
import { runAppends, runProducers } from './appends.ts'
import { runCosts } from './costs.ts'
import { runFetches } from './fetches.ts'
import { runLeaderless } from './leaderless.ts'
import { openWaymark } from './log-store.ts'
import { runMembers } from './members.ts'
import { POSTGRES, PostgresStore, whyNoPostgresPeer } from './postgres.ts'
import { runSetups } from './setups.ts'

const STANDBYS = 2

export const suite = defineSuite({
  workloads: {
    append: 'Append an object, with 64 callers unless a case says otherwise',
    producers: 'Append with a producer for each batch, against none',
    fetch: 'Plan a fetch, with 64 callers unless a case says otherwise',
    setups: 'Append and fetch on one node and from a stateless node, also beside standbys',
    members: 'The cost of a shared object for three members, and the brokers that they can serve',
    leaderless: 'Commit objects of 50 batches on all three nodes of a cluster',
    costs: 'CPU time by thread, and bytes, of the appends and fetches of waymark bench',
  },
  rounds: 5,
  flags: {
    roundMs: integer('the duration of a round', [10, 60_000], 1500, 20),
    shards: integer("Waymark's shards in append, producers and fetch", [1, 64], SHARDS_DEFAULT),
    connections: integer("the size of PostgreSQL's pool", [1, 90], 8, 4),
    alone: toggle('leaves out PostgreSQL, even if it is installed'),
  },
  notes: `\`.ci/install postgres\` installs PostgreSQL on Debian, and \`${INSTALL_PEERS}\` its client.
Under root it runs as the user nobody, who must be able to enter --directory.`,

  async run(run, { roundMs, shards, connections, alone }) {
    const settings = `shards ${shards} in append, producers and fetch; overload 'wait'`
    run.uses({ name: WAYMARK, version: machine().version, settings })
    if (['append', 'producers', 'fetch', 'setups'].some(run.wants)) {
      const hasPeer = !alone && ['append', 'fetch', 'setups'].some(run.wants)
      await using waymark = await openWaymark(run.directory, { shards })
      await using postgres = hasPeer ? await startPeer(run, connections) : undefined
      const context = { ...run, roundMs, stores: postgres ? [waymark, postgres] : [waymark] }
      if (run.wants('append')) await runAppends(context)
      if (run.wants('producers')) await runProducers(context)
      if (run.wants('fetch')) await runFetches(context)
      if (run.wants('setups')) {
        await using replicated =
          postgres &&
          (await PostgresStore.start(parentOf(run), run.directory, connections, STANDBYS))
        await runSetups(run, roundMs, postgres && replicated && { single: postgres, replicated })
      }
    }
    if (run.wants('members')) await runMembers(run)
    if (run.wants('leaderless')) await runLeaderless(run, roundMs)
    if (run.wants('costs')) await runCosts(run)
  },
})

/** The set-up names the peer, or says why it is missing. */
async function startPeer(run: Run, connections: number): Promise<PostgresStore | undefined> {
  const reason = whyNoPostgresPeer()
  if (reason !== undefined) {
    run.lacks(POSTGRES, reason)
    return undefined
  }
  const store = await PostgresStore.start(parentOf(run), run.directory, connections)
  for (const tool of await store.tools()) run.uses(tool)
  return store
}

/** Only its owner can enter the run's own folder, so a server's data is next to it. */
function parentOf(run: Run): string {
  return run.isSmall ? tmpdir() : dirname(run.directory)
}
