/**
 * Goal: clusters, inspect, dump and load read what a stopped node has left, and find damage.
 * Method: the compiled command on a store with rows in tables, in the tail and only in the log.
 * @slow
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore } from '../../../src/index.ts'
import type { ClusterSummary } from '../../../src/main/cli/offline/inspect.ts'
import { freshLocation, makeBucket, withoutServer } from '../../s3/s3-server.ts'
import { Shell } from './shell.ts'

const tp = { topicId: '33333333-3333-4333-8333-333333333333', partition: 0 }
type Described = { type: string; parts: Record<string, string>[] }

let shell: Shell
let clusterId: string

before(async () => {
  shell = await Shell.open()
  const options = {
    dataDir: shell.path('data'),
    objectStore: `file:${shell.path('bucket')}`,
    shards: 1,
  }
  writeFileSync(shell.path('waymark.yaml'), JSON.stringify(options))
  const first = await Metastore.open({ ...options, tailIntervalMs: 10 })
  clusterId = first.clusterId
  for (const key of ['deleted', 'table']) await first.records('k').put(tp, key, Buffer.from(key))
  await first.checkpoint('one')
  await first.records('k').batch(tp, [
    { type: 'delete', key: 'deleted' },
    { type: 'put', key: 'tail', value: Buffer.from('no end of a line: \u2028') },
  ])
  while ((await first.status()).recoveryPointMs > 0) await sleep(10)
  await first.close()
  await using second = await Metastore.open({ ...options, tailIntervalMs: null })
  await second.records('k').put(tp, 'log', Buffer.from('log'))
})
after(() => shell[Symbol.asyncDispose]())

async function keysOf(command: string): Promise<unknown[]> {
  return (await shell.lines(command)).flatMap(({ key }) => key ?? [])
}

test('clusters and inspect lead from a bucket to its rows, and write nothing', async () => {
  const files = 'find bucket data -type f | sort | xargs cksum'
  const filesBefore = await shell.out(files)
  const [found] = await shell.json<ClusterSummary[]>('waymark clusters')
  assert.deepEqual([found.clusterId, found.checkpoints, found.damage], [clusterId, ['one'], null])
  const [manifest, tail] = (await shell.json<Described>('waymark inspect')).parts
  const [table] = (await shell.json<Described>(`waymark inspect ${manifest.key}`)).parts
  assert.deepEqual(await keysOf(`waymark inspect ${table.key} --rows`), ['deleted', 'table'])
  assert.match(
    await shell.out(`waymark inspect ${tail.key}`),
    /ROW TYPE +ROWS +DELETES\nrecord +2 +1/,
  )
  const { parts } = await shell.json<Described>('waymark inspect data')
  const segment = parts.findLast(({ file }) => file.endsWith('.log'))?.file
  assert.match(await shell.out(`waymark inspect ${segment}`), /writes 4 to 4, rows: 1/)
  assert.equal((await keysOf(`waymark inspect ${segment} --rows`)).at(-1), 'log')
  assert.equal((await shell.json('waymark inspect data/cluster.json')).clusterId, clusterId)
  assert.equal(await shell.out(files), filesBefore)

  for (const path of [`bucket/${table.key}`, `bucket/${tail.key}`, String(segment)]) {
    const bytes = readFileSync(shell.path(path))
    bytes[20] ^= 1
    const copy = path.slice(path.lastIndexOf('/') + 1)
    writeFileSync(shell.path(copy), bytes)
    await shell.fails(`waymark inspect ${copy}`, 1, /checksum|bad record/)
  }
})

test('inspect notices a table that is sound, but not the one that its manifest names', async () => {
  const [manifest] = (await shell.json<{ parts: { key: string }[] }>('waymark inspect')).parts
  const [{ key }] = (
    await shell.json<{ parts: { key: string }[] }>(`waymark inspect ${manifest.key}`)
  ).parts
  await shell.out(`waymark inspect ${key}`)
  const place = {
    dataDir: shell.path('other/data'),
    objectStore: `file:${shell.path('other/bucket')}`,
  }
  await using other = await Metastore.open({ ...place, shards: 1 })
  await other.records('k').put(tp, 'other', Buffer.from('other'))
  await other.flush()
  await shell.out(`cp -r bucket swapped && cp other/bucket/shard/*/table/*.sst swapped/${key}`)
  await shell.fails(`waymark inspect ${key} --bucket file:swapped`, 1, /does not have the hash/)
})

test('dump has the state of a checkpoint, of the bucket, or of the dataDir', async () => {
  assert.deepEqual(await keysOf('waymark dump --checkpoint one'), ['deleted', 'table'])
  assert.deepEqual(await keysOf('waymark dump'), ['table', 'tail'])
  assert.deepEqual(await keysOf('waymark dump --data-dir data'), ['log', 'table', 'tail'])
})

test('load makes a cluster in another bucket; neither it nor dump overwrites anything', async () => {
  await shell.out('waymark dump rows.ndjson && waymark init --dir copy')
  await shell.fails('waymark dump rows.ndjson', 1, /rows.ndjson exists/)
  await shell.fails('waymark init --dir copy', 1, /copy\/waymark.yaml exists/)
  await shell.fails('waymark load rows.ndjson', 1, /already has a cluster; write new configs/)
  assert.match(await shell.out('waymark load rows.ndjson -c copy/waymark.yaml'), /^Loaded 2 rows/)
  const objectStore = `file:${shell.path('copy/bucket')}`
  await using copy = await Metastore.open({ dataDir: shell.path('copy/data-1'), objectStore })
  assert.deepEqual(await copy.records('k').hasMany(tp, ['deleted', 'tail']), [false, true])
})

test('a dump goes through a pipe into S3, and comes back', { skip: withoutServer }, async () => {
  await makeBucket()
  const { bucket, prefix, options } = freshLocation()
  shell.env.AWS_REGION = options.region
  shell.env.AWS_ACCESS_KEY_ID = options.credentials?.accessKeyId
  shell.env.AWS_SECRET_ACCESS_KEY = options.credentials?.secretAccessKey
  const s3 = `--bucket s3://${bucket}/${prefix} --endpoint ${options.endpoint}`
  await shell.out(`waymark init --dir s3 ${s3}; waymark dump | waymark load - -c s3/waymark.yaml`)
  assert.deepEqual(await keysOf(`waymark dump ${s3}`), ['table', 'tail'])
})
