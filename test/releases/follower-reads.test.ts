/**
 * Goal: beside members of 0.6.0, a follower's read sees every acknowledged write, and it saves the
 * round of heartbeats only between two members of this release.
 * Method: a cluster under a leader of each release. The metric of the new one counts its rounds.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leadBy } from '../store/cluster/calls.ts'
import { TP } from '../store/threads/actor.ts'
import { MixedCluster, NODE_IDS } from './mixed-cluster.ts'
import { COMMITS, releaseOf, thisRelease } from './release-builds.ts'

const READS = 20
const PATIENT = { timeoutMs: 60_000 }
const [old, present] = [await releaseOf(COMMITS['0.6.0']), await thisRelease()]

for (const readLeases of [false, true]) {
  for (const leader of ['0.6.0', 'this release']) {
    test(`followers of both releases read under ${leader}, readLeases ${readLeases}`, async t => {
      if (old === undefined) return t.skip('the checkout lacks the commit of 0.6.0')
      const releases = [leader === '0.6.0' ? old : present, present, old]
      const settings = { readLeases, electionTimeoutMs: 3000 }
      await using cluster = await MixedCluster.start(releases, { shards: 1 }, settings)
      await leadBy(cluster.node(1), 1)
      const [writer, ...readers] = NODE_IDS.map(id => cluster.node(id).records('k'))
      const rounds = async (): Promise<number> =>
        Number(/^waymark_read_rounds_total (\d+)/m.exec(await cluster.node(1).metrics())?.[1])
      let value = 0
      const added: number[] = []
      for (const reader of readers) {
        await reader.get(TP, 'key', PATIENT)
        const before = await rounds()
        for (let i = 0; i < READS; i++) {
          await writer.put(TP, 'key', Uint8Array.of(++value), PATIENT)
          assert.equal((await reader.get(TP, 'key', PATIENT))?.[0], value)
        }
        added.push((await rounds()) - before)
      }
      if (leader !== '0.6.0') assert.ok(added[0] === 0 && added[1] >= READS, `${added}`)
    })
  }
}
