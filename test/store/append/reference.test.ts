/**
 * Goal: append() and planFetch() give the answers that Inkless's control plane gave on PostgreSQL
 * (aiven/inkless at b1fcb5f6), on one node and through each node of three.
 * Method: replays the recorded calls, with flushes and a compaction between them.
 * @slow
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { FetchRequest, Metastore } from '../../../src/index.ts'
import { referenceData } from '../../support/reference-data.ts'
import { TestCluster } from '../cluster/test-cluster.ts'
import { openStore, TP } from '../threads/actor.ts'
import { type Batch, partitionOf, requestOf } from './calls.ts'

const FILE = referenceData('data/appends.ndjson.gz')
const skip = !existsSync(FILE) && `${FILE} is missing`

function named<T>({ partition, ...fields }: { partition: number }): T {
  return { topicPartition: partitionOf(partition), ...fields } as T
}

/** @returns the number of answers that it has compared */
async function replay(nodes: readonly Metastore[]): Promise<number> {
  const lines = gunzipSync(readFileSync(FILE)).toString().trim().split('\n')
  const lineOf = new Map<string, number>()
  let answers = 0
  for (const [line, text] of lines.entries()) {
    const call = JSON.parse(text)
    const node = nodes[line % nodes.length]
    let found: unknown[]
    if (call.append === undefined) {
      const requests = call.fetch.map(named<FetchRequest>)
      found = (await node.planFetch(requests, { maxBytes: call.maxBytes })).map(plan => {
        if ('code' in plan) return { error: plan.code }
        const extents = plan.extents.map(
          ({ objectId, footerPosition, objectSizeBytes, ...own }) => {
            assert.equal(footerPosition, objectSizeBytes)
            return { line: lineOf.get(objectId), ...own }
          },
        )
        return { ...plan, extents }
      })
    } else {
      const request = requestOf(await node.newObjectId(TP), call.append.map(named<Batch>))
      lineOf.set(request.objectId, line)
      // Inkless has no status of its own for an unknown producer.
      found = (await node.append({ ...request, sizeBytes: call.sizeBytes })).map(result =>
        result.status === 'unknown-producer' ? { status: 'out-of-order' } : result,
      )
    }
    assert.deepEqual(found, call.expect, `line ${line}`)
    answers += found.length
    if (line % 200 === 199) await (line === 599 ? node.compact() : node.flush())
  }
  return answers
}

test('one node gives the reference answers', { skip }, async () => {
  await using own = await openStore()
  assert.equal(await replay([own.store]), 4177)
})

test('three nodes give the reference answers', { skip }, async () => {
  await using cluster = await TestCluster.start(3, { shards: 1, durability: 'os' })
  assert.equal(await replay([...cluster.nodes.values()]), 4177)
})
