/**
 * Goal: bundling only makes a start faster.
 * Method: tsc alone compiles both packages into a folder. A program there uses each kind of thread.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cp, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { MockS3 } from '../../test/s3/mock-s3.ts'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'

const root = join(import.meta.dirname, '../../..')

test('without bundles, a broker on S3 checks and compacts batches on its threads', async t => {
  const cwd = await temporaryDirectory()
  t.after(() => rm(cwd, { recursive: true }))
  const node = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, args, { cwd, timeout: 120_000 })).stdout
  // By this file, 'waymark' is the package in this folder.
  await cp(join(root, 'package.json'), join(cwd, 'package.json'))
  await symlink(join(root, 'node_modules'), join(cwd, 'node_modules'), 'junction')
  for (const home of ['.', 'broker']) {
    await node(
      ...[join(root, 'node_modules/typescript/bin/tsc'), '--noCheck', '--noResolve'],
      ...['-p', join(root, home, 'tsconfig.build.json'), '--outDir', join(cwd, home, 'dist')],
      ...['--declaration', 'false', '--isolatedDeclarations', 'false'],
    )
  }
  const mock = await MockS3.listen()
  t.after(() => mock.close())
  const options = { dataDir: 'data', objectStore: 's3://bucket', s3: mock.options, shards: 1 }
  const program = `
    import { Kafka, logLevel } from 'kafkajs'
    import { Metastore } from 'waymark'
    import { Broker } from 'waymark/broker'
    const metastore = await Metastore.open(${JSON.stringify(options)})
    const records = [{ key: 'a', value: '1' }, { key: 'a', value: '2' }]
    const topics = { tea: { configs: { 'cleanup.policy': 'compact' }, records } }
    const broker = await Broker.start({ metastore, topics, checkThreads: 1 })
    const producer = new Kafka({ brokers: [broker.address], logLevel: logLevel.ERROR }).producer()
    await producer.connect()
    while ((await broker.metrics()).includes('{thread="pool"} 0\\n')) {
      await producer.send({ topic: 'large', messages: [{ value: Buffer.alloc(20_000) }] })
    }
    await producer.disconnect()
    await broker.advanceTime(0)
    console.log((await broker.records('tea')).map(({ offset }) => offset))
    await broker.close()
    await metastore.close()
    console.log(import.meta.resolve('waymark').startsWith(import.meta.resolve('./')))`
  await writeFile(join(cwd, 'program.js'), program)
  assert.equal(await node('program.js'), '[ 1 ]\ntrue\n')
})
