/**
 * Goal: the three rules against an operator's slips hold for a cluster of brokers. A command names
 * the data or the majority that it gives up, the bucket is the witness, and a bucket proves itself.
 * Method: three brokers on a bucket in a directory, a producer and a consumer on the wire, and the
 * compiled commands.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { cpSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type MetastoreOptions, serveAdmin } from 'waymark'
import { Shell, TOKEN } from '../../../test/main/cli/shell.ts'
import type { Broker, BrokerOptions } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytesAt } from '../../src/protocol/record-batch.ts'
import { batchBytes } from '../batches.ts'
import { eventually, TopicClient } from '../history/topic-client.ts'
import { LogLines } from '../support/log-lines.ts'
import { Members } from './members.ts'

const IDS = [1, 2, 3]
const PARTITIONS = [0, 1, 2, 3, 4, 5]

interface Acknowledged {
  partition: number
  offset: number
  value: string
}

class Cluster {
  readonly brokers = new Map<number, Broker>()
  readonly #logger = new LogLines()
  readonly #shell: Shell
  readonly #members: Members

  private constructor(shell: Shell, members: Members) {
    this.#shell = shell
    this.#members = members
  }

  /** Writes the config of node 1 to `{name}.json`. */
  static async configure(t: TestContext, shell: Shell, name: string): Promise<Cluster> {
    const members = await Members.open()
    t.after(() => members[Symbol.asyncDispose]())
    const cluster = new Cluster(shell, members)
    writeFileSync(shell.path(`${name}.json`), JSON.stringify({ metastore: cluster.optionsOf(1) }))
    return cluster
  }

  optionsOf(id: number, bucket = 'bucket'): MetastoreOptions {
    const own = { electionTimeoutMs: 1000, secret: 'the secret of the members of a test' }
    const objectStore = `file:${this.#shell.path(bucket)}`
    return { ...this.#members.metastoreOf(id, own), objectStore, shards: 3 }
  }

  /** @returns the errors of the brokers that have not started */
  async start(ids = IDS, bucket?: string, more: BrokerOptions = {}): Promise<string[]> {
    const starts = await Promise.allSettled(
      ids.map(async id => {
        const metastore = { ...this.optionsOf(id, bucket), logger: this.#logger }
        this.brokers.set(id, await this.#members.start(id, { ...more, metastore }))
      }),
    )
    return starts.flatMap(start => (start.status === 'rejected' ? start.reason.message : []))
  }

  async stop(how: 'close' | 'kill', ids = IDS): Promise<void> {
    await Promise.all(
      ids.map(async id => {
        const broker = this.brokers.get(id)
        this.brokers.delete(id)
        if (how === 'kill') await broker?.store.close({ abrupt: true })
        await broker?.close()
      }),
    )
  }

  hasLogged(pattern: RegExp): boolean {
    return this.#logger.lines.some(({ message, details }) => {
      const { err, why } = Object(details)
      return pattern.test(`${message} ${err} ${why}`)
    })
  }

  get anyBroker(): Broker {
    return [...this.brokers.values()][0]
  }

  /** Sends one record to each partition, until it is acknowledged. */
  async produce(): Promise<Acknowledged[]> {
    using client = this.#newClient()
    await client.create()
    return await Promise.all(
      PARTITIONS.map(partition =>
        eventually(`a record of partition ${partition}`, async () => {
          const value = randomUUID()
          const batch = batchBytes({ values: [value], timestamps: [Date.now()] })
          const [answer] = await client.produce(partition, [batch])
          return answer?.errorCode === ERROR.NONE && { partition, offset: answer.baseOffset, value }
        }),
      ),
    )
  }

  async expectRecords(records: readonly Acknowledged[]): Promise<void> {
    using client = this.#newClient()
    for (const { partition, offset, value } of records) {
      const where = `offset ${offset} of partition ${partition}`
      const bytes = await eventually(where, async () => {
        const answer = await client.fetch(partition, offset)
        const isFound = answer?.errorCode === ERROR.NONE && answer.records.length > 0
        return isFound && Buffer.concat(answer.records)
      })
      assert.ok(bytes.subarray(0, batchBytesAt(bytes, 0)).includes(value), where)
    }
  }

  #newClient(): TopicClient {
    const addresses = [...this.brokers.values()].map(({ address }) => address)
    return new TopicClient(addresses, 'orders', PARTITIONS.length)
  }
}

/** The cluster `old` runs, and has acknowledged `records`. */
async function begin(t: TestContext) {
  const shell = await Shell.open()
  const old = await Cluster.configure(t, shell, 'old')
  const next = await Cluster.configure(t, shell, 'next')
  t.after(() => shell[Symbol.asyncDispose]())
  assert.deepEqual(await old.start(), [])
  return { shell, old, next, oldId: old.anyBroker.store.clusterId, records: await old.produce() }
}

function untilDone(call: () => Promise<unknown>): Promise<unknown> {
  return eventually(`${call}`, () =>
    call().then(
      () => true,
      () => false,
    ),
  )
}

/** Copies a dataDir's files. LOCK stays the same file, as it does on a volume that is set back. */
function copyVolume(from: string, to: string): void {
  cpSync(from, to, { recursive: true, filter: path => basename(path) !== 'LOCK' })
}

/** Temporary files may vanish beside running nodes, so the exit code says nothing. */
function copyBucket(shell: Shell): void {
  spawnSync('cp', ['-a', `${shell.path('bucket')}/.`, shell.path('copy')])
}

for (const how of ['close', 'kill'] as const) {
  test(`retire names the records that returning brokers took before a ${how}`, async t => {
    const { shell, old, oldId, records } = await begin(t)
    await old.stop('kill')
    await shell.out('waymark-broker restore -c next.json')
    assert.deepEqual(await old.start(), [])
    records.push(...(await old.produce()))
    await old.stop(how)

    const { code, err } = await shell.run(`waymark-broker retire ${oldId} -c next.json`)
    // A kill may come before the commits are in the bucket.
    const isInDoubt = how === 'kill' && /was started after it was copied, .* no graceful/.test(err)
    assert.match(err, isInDoubt ? /--force/ : /has writes that .* lacks.*--force/)
    assert.notEqual(code, 0)
    assert.deepEqual(await old.start(), [])
    await old.expectRecords(records)
  })
}

test('retire is silent about brokers that returned without clients', async t => {
  const { shell, old, next, oldId, records } = await begin(t)
  await old.stop('kill')
  await shell.out('waymark-broker restore -c next.json')
  assert.deepEqual(await old.start(), [])
  await old.expectRecords(records)
  await old.stop('close')
  const { code, err } = await shell.run(`waymark-broker retire ${oldId} -c next.json`)
  assert.deepEqual([code, err], [0, ''])
  assert.deepEqual(await next.start(), [])
  await next.expectRecords(records)
})

test('the removal of a healthy broker beside a dead one is refused, and names it', async t => {
  const { shell, old, records } = await begin(t)
  await old.stop('kill', [3])
  const { port } = await serveAdmin(old.anyBroker.store, { port: 0, token: TOKEN })
  Object.assign(shell.env, { WAYMARK_ADMIN: `127.0.0.1:${port}`, WAYMARK_TOKEN: TOKEN })
  records.push(...(await old.produce()))
  const { code, err } = await shell.run('waymark members remove 2')
  assert.notEqual(code, 0)
  assert.match(err, /down: node 3/)
  records.push(...(await old.produce()))
  await shell.out('waymark members remove 3')
  await old.expectRecords([...records, ...(await old.produce())])
})

test(`brokers whose volumes were set back end, and a restore has every record`, async t => {
  const { shell, old, next, records } = await begin(t)
  await untilDone(() => old.anyBroker.store.flush())
  for (const id of IDS) copyVolume(old.optionsOf(id).dataDir, shell.path(`snapshot-${id}`))
  records.push(...(await old.produce()))
  await untilDone(() => old.anyBroker.store.shipTail())
  await old.stop('kill')
  for (const id of IDS) {
    const { dataDir } = old.optionsOf(id)
    for (const name of readdirSync(dataDir)) {
      if (name !== 'LOCK') rmSync(join(dataDir, name), { recursive: true })
    }
    copyVolume(shell.path(`snapshot-${id}`), dataDir)
  }
  await eventually('a broker ends', async () => {
    // The last broker waits for a majority, and need not do so for long.
    await old.start(IDS, 'bucket', { startTimeoutMs: 5000 })
    await old.stop('close')
    return old.hasLogged(/a majority of the members has lost committed writes.*restore/)
  })
  await shell.out('waymark-broker restore -c next.json')
  assert.deepEqual(await next.start(), [])
  await next.expectRecords(records)
})

test('a broker that stays on the old bucket is refused, and the others serve', async t => {
  const { shell, old, records } = await begin(t)
  await old.stop('close')
  copyBucket(shell)
  assert.deepEqual(await old.start([2, 3], 'copy'), [])
  await eventually('the brokers name the cause', async () => {
    assert.equal((await old.start([1], 'bucket', { startTimeoutMs: 2000 })).length, 1)
    return old.hasLogged(/use different copies of the bucket/)
  })
  rmSync(shell.path('bucket'), { recursive: true })
  await old.expectRecords([...records, ...(await old.produce())])
})

test('brokers refuse an outdated copy of the bucket, and open a whole one', async t => {
  const { shell, old, records } = await begin(t)
  await untilDone(() => old.anyBroker.store.flush())
  copyBucket(shell)
  records.push(...(await old.produce()))
  await old.stop('close')

  const errors = await old.start(IDS, 'copy')
  assert.equal(errors.length, IDS.length)
  for (const error of errors) assert.match(error, /copy the bucket again/)
  copyBucket(shell)
  rmSync(shell.path('bucket'), { recursive: true })
  assert.deepEqual(await old.start(IDS, 'copy'), [])
  await old.expectRecords(records)
})
