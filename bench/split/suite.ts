/** The suite `split`: how long a store is stopped for a split, and the memory of the commands. */
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { Metastore, type MetastoreOptions, type TopicPartition } from '../../src/index.ts'
import type { Answers } from '../harness/answers.ts'
import { adopt } from '../harness/child.ts'
import { integer } from '../harness/flags.ts'
import type { Round } from '../harness/measure.ts'
import { defineSuite } from '../harness/suite.ts'

const PROGRAM = fileURLToPath(new URL('../../src/main/cli/waymark.js', import.meta.url))
const USAGE = fileURLToPath(new URL('./usage.cjs', import.meta.url))
const SHARDS = 3
const PARTITIONS = 1000
const EXTENTS_AN_OBJECT = 50
const EXTENT_BYTES = 4096

/** Gives each partition so many extents of one record. */
async function fill(store: Metastore, partitions: TopicPartition[], count: number): Promise<void> {
  const objects: TopicPartition[][] = []
  for (let shard = 0; shard < SHARDS; shard++) {
    const own = partitions.filter(one => store.shardOf(one) === shard)
    while (own.length > 0) objects.push(own.splice(0, EXTENTS_AN_OBJECT))
  }
  const append = async (some: TopicPartition[]): Promise<unknown> => {
    const batches = some.map((topicPartition, i) => ({
      topicPartition,
      position: i * EXTENT_BYTES,
      sizeBytes: EXTENT_BYTES,
      recordCount: 1,
      maxTimestamp: Date.now(),
    }))
    const objectId = await store.newObjectId(some[0])
    // The load warns of missing objects, but reads none.
    await store.objects.put(objectId, Buffer.of(0))
    return await store.append({ objectId, sizeBytes: some.length * EXTENT_BYTES, batches })
  }
  for (let i = 0; i < count; i++) await Promise.all(objects.map(append))
}

/** Runs a command of `waymark` in the folder. @returns its figures */
async function command(
  folder: string,
  options: MetastoreOptions,
  name: string,
  ...args: string[]
): Promise<Record<string, number>> {
  await writeFile(join(folder, 'config.json'), JSON.stringify(options))
  const startedAt = performance.now()
  const words = ['--require', USAGE, PROGRAM, name, ...args, '-c', 'config.json']
  const child = adopt(
    spawn(process.execPath, words, { cwd: folder, stdio: ['ignore', 'ignore', 'inherit', 'pipe'] }),
  )
  const [[code], output] = await Promise.all([
    once(child, 'exit'),
    text(child.stdio[3] as Readable),
  ])
  if (code !== 0) throw new Error(`waymark ${name} has ended with code ${code}`)
  const usage: NodeJS.ResourceUsage = JSON.parse(output)
  return {
    [`${name}, s`]: (performance.now() - startedAt) / 1000,
    [`${name}, CPU s`]: (usage.userCPUTime + usage.systemCPUTime) / 1e6,
    [`${name}, peak MiB`]: usage.maxRSS / 1024,
  }
}

async function measure(folder: string, extents: number, answers: Answers): Promise<Round> {
  const [from, to] = ['old', 'new'].map(
    (name): MetastoreOptions => ({
      dataDir: join(folder, name),
      objectStore: `file:${join(folder, 'bucket')}`,
      sharedObjects: true,
    }),
  )
  const topicId = randomUUID()
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => ({ topicId, partition }))
  const count = Math.ceil(extents / PARTITIONS)
  await using old = await Metastore.open({
    ...from,
    shards: SHARDS,
    durability: 'os',
    overload: 'wait',
  })
  await fill(old, partitions, count)
  await old.flush()

  const stoppedAt = performance.now()
  await old.close()
  const dump = await command(folder, from, 'dump', 'rows.ndjson')
  const load = await command(folder, to, 'load', 'rows.ndjson', '--split', '2')
  await using store = await Metastore.open(to)
  const elapsedMs = performance.now() - stoppedAt

  answers.expect(store.shardCount, 2 * SHARDS)
  for (const one of partitions) answers.expect((await store.getOffsets(one)).nextOffset, count)
  answers.expect((await store.validate(partitions[0])).anomalies.length, 0)
  const { size } = await stat(join(folder, 'rows.ndjson'))
  const details = { 'stop, s': elapsedMs / 1000, ...dump, ...load, 'file, MB': size / 1e6 }
  return { operations: count * PARTITIONS, elapsedMs, details }
}

export const suite = defineSuite({
  workloads: { split: 'A split from 3 to 6 shards' },
  rounds: 1,
  flags: { extents: integer('extents of the store', [1000, 100_000_000], 1_000_000, 3000) },
  notes: 'The stop lasts from close() until the new store is open. The bucket is a directory.',

  async run(run, { extents }) {
    const folder = join(run.directory, 'split')
    await run.measure({
      workload: 'split',
      variant: `${extents} extents`,
      prepare: () => mkdir(folder),
      run: answers => measure(folder, extents, answers),
      finish: () => rm(folder, { recursive: true }),
    })
  },
})
