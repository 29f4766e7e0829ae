/** Goal: exactly the members that are the preferred leader of no shard say so, and say it once. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { SILENT } from '../../../src/main/base/logger.ts'
import { DataDir } from '../../../src/main/bootstrap/data-dir.ts'
import { whyStandby } from '../../../src/main/cluster/standby.ts'
import { openMembership } from '../../../src/main/node/membership.ts'
import { checkOptions } from '../../../src/main/options/options.ts'
import { candidatesOf, preferredLeader } from '../../../src/main/replication/placement.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

test('a member is a standby if placement gives it no shard, with and without racks', () => {
  for (const rackOf of [() => undefined, (id: number) => `rack ${id % 3}`]) {
    for (let size = 1; size <= 15; size++) {
      const ids = Array.from({ length: size }, (_, i) => 2 * i + 1)
      const leaders = new Set<number | undefined>()
      for (let shard = 0; shard < 16; shard++) {
        leaders.add(preferredLeader(shard, candidatesOf(shard, ids, rackOf).slice(0, 3), ids))
        assert.deepEqual(
          ids.filter(id => whyStandby(id, ids, shard + 1) !== undefined),
          ids.filter(id => !leaders.has(id)),
        )
      }
    }
  }
})

test('a node logs when it starts as a standby, and when the members change that', async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  const listen = { host: '127.0.0.1', port: 4100 }
  const membersOf = (...ids: number[]) =>
    ids.map(nodeId => ({ nodeId, host: listen.host, port: listen.port + nodeId }))
  const lines: string[] = []
  const options = checkOptions({
    dataDir,
    objectStore: 'memory:standby',
    cluster: { nodeId: 4, listen, members: membersOf(1, 2, 3, 4) },
    logger: { ...SILENT, info: (_, message) => lines.push(message) },
  })
  const opened = await DataDir.open(dataDir)
  const { book } = await openMembership(options, opened, 3).finally(() => opened.close())
  assert.match(lines[0], /no shard, because the cluster has 4 members and only 3 shards\. .*\.md$/)
  await book.adopt({ change: 1, members: membersOf(1, 2, 3, 4, 5) })
  assert.equal(lines.length, 1)
  await book.adopt({ change: 2, members: membersOf(1, 2, 4, 5) })
  await book.adopt({ change: 3, members: membersOf(1, 2, 5) })
  assert.deepEqual(lines.slice(1), ['this node is the preferred leader of a shard now'])
})
