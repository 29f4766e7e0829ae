/**
 * Goal: a replica says once that its cluster was replaced by a restore, or retired. A drill beside a
 * cluster that has writes causes no warning.
 * Method: real stores on a bucket in memory. The replica is refreshed by hand.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metastore, ReadReplica } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import { MINUTE_MS, put, ShortRuns } from '../../store/short-runs.ts'
import { NEVER_MS } from './replica-fixture.ts'

async function ship(runs: ShortRuns, store: Metastore): Promise<void> {
  await put(store, randomUUID())
  await store.shipTail()
  runs.skip(MINUTE_MS)
}

/** Lets `act` change the bucket under a replica. `look` gives the warnings of twelve refreshes. */
async function follow(
  runs: ShortRuns,
  { clusterId }: Metastore,
  act: (look: () => Promise<string[]>) => Promise<void>,
): Promise<void> {
  const warnings: string[] = []
  const replica = await ReadReplica.open({
    ...{ dataDir: join(runs.directory, 'replica'), objectStore: runs.bucket, clusterId },
    ...{ refreshIntervalMs: NEVER_MS, workers: 1 },
    logger: { ...SILENT, warn: (_: object, text: string) => void warnings.push(text) },
  })
  const look = async (): Promise<string[]> => {
    for (let i = 0; i < 12; i++) await replica.refresh()
    return warnings.splice(0)
  }
  await act(look).finally(() => replica.close())
}

test('a replica that was left on the old cluster names the new one, and the retirement', async t => {
  const runs = await ShortRuns.of(t)
  const old = await runs.open()
  await ship(runs, old)
  await follow(runs, old, async look => {
    await old.close({ abrupt: true })
    const next = await runs.restore(old.clusterId, runs.bucket)
    await next.shipTail()
    assert.deepEqual(await look(), [])
    await ship(runs, next)
    const [replaced, ...more] = await look()
    assert.match(replaced, new RegExp(`since cluster ${next.clusterId} was made.*new clusterId`))
    await Metastore.retire(
      { dataDir: engineOf(next).options.dataDir, objectStore: runs.bucket },
      old.clusterId,
    )
    const [retired, ...again] = await look()
    assert.match(retired, /was retired, so this replica gets no new writes/)
    assert.deepEqual([more, again], [[], []])
  })
})

test('a drill and an unrelated cluster cause no warning, and four refreshes one listing', async t => {
  const runs = await ShortRuns.of(t)
  const source = await runs.open()
  await ship(runs, source)
  await follow(runs, source, async look => {
    const drill = await runs.restore(source.clusterId, runs.bucket)
    await ship(runs, drill)
    await ship(runs, source)
    const dataDir = join(runs.directory, 'unrelated')
    await ship(runs, await runs.open({ dataDir, clusterId: randomUUID() }))
    assert.deepEqual(await look(), [])
    const before = runs.bucket.count({ key: 'cluster/' })
    assert.deepEqual(await look(), [])
    assert.equal(runs.bucket.count({ key: 'cluster/' }) - before, 3)
  })
})
