/**
 * Goal: a LeaderlessLog continues the logs that the example of 0.9.0 wrote, also under a leader of
 * that release, and its cluster can go back. Method: that example, from the history, on a real 0.9.0.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { transformSync } from 'esbuild'
import type { AppendResult, FetchRequest, Metastore, TopicPartition } from 'waymark'
import { LeaderlessLog } from 'waymark/leaderless'
import { MixedCluster } from '../../../test/releases/mixed-cluster.ts'
import {
  COMMITS,
  checkoutOf,
  releaseOf,
  thisRelease,
} from '../../../test/releases/release-builds.ts'
import { projectRoot } from '../../../test/support/project-root.ts'
import { until } from '../../../test/support/until.ts'
import { atSequence, delivered, newTopic, readAll, sized, wordsIn } from './log-kit.ts'

const COMMIT = COMMITS['0.9.0']

interface Example {
  produce(
    store: Metastore,
    batches: { topicPartition: TopicPartition; bytes: Buffer }[],
  ): Promise<AppendResult[]>
  consume(
    store: Metastore,
    requests: FetchRequest[],
    options: object,
  ): Promise<{ records: Buffer }[]>
}

/** A module of the example as a URL. Its only import outside its folder is the store. */
function urlOf(file: string, checkout: string): string {
  if (file.startsWith('..')) return pathToFileURL(join(checkout, 'dist/index.js')).href
  const path = `${COMMIT}:examples/leaderless/${file.replace('./', '')}`
  const source = execFileSync('git', ['show', path], { cwd: projectRoot, encoding: 'utf8' })
  const { code } = transformSync(source, { loader: 'ts' })
  const linked = code.replace(/\.[\w./-]+\.ts\b/g, name => urlOf(name, checkout))
  return `data:text/javascript;base64,${Buffer.from(linked).toString('base64')}`
}

test('a log passes from the example of 0.9.0 to a LeaderlessLog, and back', async t => {
  const [old, checkout] = [await releaseOf(COMMIT), await checkoutOf(COMMIT)]
  if (old === undefined || checkout === undefined) return t.skip('the checkout lacks 0.9.0')
  const example: Example = await import(urlOf('broker.ts', checkout))
  await using cluster = await MixedCluster.start([old, old, old], { shards: 1, garbageDelayMs: 0 })
  const leadBy = (nodeId: number): Promise<void> =>
    until(`node ${nodeId} leads`, async () => {
      await cluster
        .node(nodeId)
        .transferLeadership(0, nodeId)
        .catch(() => {})
      return cluster.node(nodeId).leaderOf(0)?.nodeId === nodeId
    })
  const [tp, imported] = newTopic(2)
  const produce = (...batches: Buffer[]): Promise<AppendResult[]> =>
    example.produce(
      cluster.node(1),
      batches.map(bytes => ({ topicPartition: tp, bytes })),
    )
  await produce(sized('timeless', 9, -1))
  await produce(atSequence(0, 'a b'), atSequence(9, 'dropped'), atSequence(2, 'c'))
  const words = '0:timeless 1:a 2:b 3:c 4:d'

  await cluster.run(1, await thisRelease())
  await leadBy(2)
  await using log = new LeaderlessLog(cluster.node(1), { uploadIntervalMs: 0, awaitTail: true })
  assert.equal(await delivered(log, tp, atSequence(2, 'c')), 3)
  assert.equal(await delivered(log, tp, atSequence(3, 'd')), 4)
  await log.startAt(imported, 500)
  assert.equal(await delivered(log, imported, atSequence(70, 'e')), 500)
  assert.equal(await readAll(log, tp), words)
  await until('the log is merged', async () => {
    await leadBy(1)
    return (await log.maintain([{ topicId: tp.topicId, retentionMs: 3_600_000 }])).writtenObjects
  })
  await log.close()

  await cluster.run(1, old)
  await leadBy(1)
  await cluster.node(1).compact()
  await cluster.node(1).collectGarbage()
  assert.deepEqual(await produce(atSequence(3, 'd')), [{ status: 'duplicate', baseOffset: 4 }])
  for (const store of [cluster.node(1), await cluster.restore(old)]) {
    for (const [topicPartition, offset, expected] of [
      [tp, 0, words],
      [imported, 500, '500:e'],
    ] as const) {
      const [{ records }] = await example.consume(store, [{ topicPartition, offset }], {})
      assert.equal(wordsIn(records).join(' '), expected)
      assert.deepEqual((await store.validate(topicPartition, { checkStorage: true })).anomalies, [])
    }
  }
})
