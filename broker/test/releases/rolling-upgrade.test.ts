/**
 * Goal: brokers of an earlier release are upgraded one by one, can go back, and keep their offsets.
 * The grace of old offsets is the same on whichever broker coordinates their group.
 * Method: the release is built from its commit, and shares a cluster with this one. An upgraded
 * broker gets the only shard, and its time is moved.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { brokerOf, COMMITS } from '../../../test/releases/release-builds.ts'
import { freePorts } from '../../../test/support/free-ports.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Broker } from '../../src/index.ts'
import { commit, committed } from '../cluster/calls.ts'
import { alter, change, described, entityOf } from '../quotas/support.ts'
import { createTopic, until } from '../support/wire-client.ts'
import { DAY_MS } from './expiry-workload.ts'

const IDS = [1, 2, 3]
const HOST = '127.0.0.1'

class MixedBrokers implements AsyncDisposable {
  readonly #clusterId = randomUUID()
  readonly #running = new Map<number, Broker>()
  readonly #directory: string
  readonly #ports: readonly number[]

  constructor(directory: string, ports: readonly number[]) {
    this.#directory = directory
    this.#ports = ports
  }

  /** Stops the broker if it runs, and starts it with the release. */
  async run(
    nodeId: number,
    release: Pick<typeof Broker, 'start'>,
    limit: { dataFormatMax?: number } = {},
  ): Promise<void> {
    await this.#running.get(nodeId)?.close()
    const members = this.#ports.map((port, i) => ({ nodeId: i + 1, host: HOST, port }))
    const metastore = {
      dataDir: join(this.#directory, `node-${nodeId}`),
      objectStore: `file:${join(this.#directory, 'bucket')}`,
      ...{ clusterId: this.#clusterId, shards: 1, workers: 1, durability: 'os' as const },
      cluster: { nodeId, listen: { host: HOST, port: this.#ports[nodeId - 1] }, members },
    }
    this.#running.set(nodeId, await release.start({ metastore: { ...metastore, ...limit } }))
  }

  at(nodeId: number): Broker {
    return this.#running.get(nodeId) ?? assert.fail(`broker ${nodeId} does not run`)
  }

  /** Repeats `work` until the broker has led the shard throughout. */
  async asLeader<T>(nodeId: number, work: (broker: Broker) => Promise<T>): Promise<T> {
    const broker = this.at(nodeId)
    const { store } = broker
    for (let attempts = 1; ; attempts++) {
      await store.transferLeadership(0, nodeId).catch(() => {})
      const before = store.leaderOf(0)
      const result = before?.nodeId === nodeId ? await work(broker) : undefined
      if (before?.nodeId === nodeId && store.leaderOf(0)?.term === before.term) return result as T
      assert.ok(attempts < 50, `broker ${nodeId} does not stay the leader`)
    }
  }

  /** The offset of the group after the broker has looked for old ones, so many days ahead. */
  async offsetAt(nodeId: number, days = 0): Promise<unknown> {
    await this.at(nodeId).advanceTime(days * DAY_MS)
    return await this.asLeader(nodeId, async broker => {
      await broker.advanceTime(0)
      return await committed(broker.address, 'reports', 'orders')
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map(broker => broker.close()))
    await rm(this.#directory, { recursive: true })
  }
}

for (const [version, release] of Object.entries(COMMITS)) {
  test(`brokers of ${version} are upgraded, and their offsets outlast the way back`, async t => {
    const old = (await brokerOf(release))?.Broker
    if (old === undefined) return t.skip(`the checkout has no git history with commit ${release}`)
    await using brokers = new MixedBrokers(await temporaryDirectory(), await freePorts(3))
    await Promise.all(IDS.map(id => brokers.run(id, old)))
    await createTopic(brokers.at(1).address, 'orders', 1)
    await brokers.asLeader(1, ({ address }) => commit(address, 'reports', 'orders', 7))

    await brokers.run(1, Broker)
    // Brokers before 0.5.0 pass over this row, as they run and when they start.
    await alter(brokers.at(1).address, change(entityOf('alice'), { producer_byte_rate: 1000 }))
    // Later releases have the same rule, so only the way back to 0.3.0 holds the grace up.
    assert.deepEqual(await brokers.offsetAt(1, version === '0.3.0' ? 30 : 6), { offset: 7 })
    const hold = { dataFormatMax: version === '0.3.0' ? 2 : 3 }
    for (const id of [2, 3]) await brokers.run(id, Broker, hold)
    await until('the last broker has looked at the format', async () => {
      return (await brokers.at(3).store.status()).dataFormatHolders?.length === 2
    })
    await brokers.run(1, old)
    assert.deepEqual(await brokers.offsetAt(1), { offset: 7 })

    for (const id of IDS) await brokers.run(id, Broker)
    for (const id of IDS) {
      const { store } = brokers.at(id)
      await until('the format is raised', async () => (await store.status()).dataFormat >= 4)
    }
    const quotas = await described(brokers.at(3).address)
    assert.deepEqual(quotas, ['user=alice: producer_byte_rate=1000'])
    assert.deepEqual(await brokers.offsetAt(2, 6.9), { offset: 7 })
    assert.deepEqual(await brokers.offsetAt(3, 7.1), { offset: -1 })
  })
}
