/** Makes the usual requests to three brokers of one release, and counts their round trips. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import type { Clock } from '../../../src/shared/clock.ts'
import type { Broker } from '../../src/index.ts'
import type { ApiName } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { homeOf, registryOf } from '../../src/topics/home.ts'
import { call, commit, send } from '../cluster/calls.ts'
import { quietStage } from '../support/kit.ts'
import { WireClient } from '../support/wire-client.ts'
import { NEW, OLD, offsetOf } from '../transactions/calls.ts'
import { SteppedNetwork } from './stepped-network.ts'
import { SHARDS, type SpreadTopic, Trio } from './trio.ts'

/** By request: its round trips if one broker leads all shards that it needs, and if none does. */
export type Counts = Record<string, number[]>

export async function survey(release: typeof Broker, clock: Clock): Promise<Counts> {
  using network = new SteppedNetwork(clock)
  await using stage = await quietStage()
  const trio = await Trio.start(stage, [release, release, release], port => network.routeTo(port))
  await trio.topic('other')
  const requests = new Requests(trio, network, await trio.topic('orders'))
  const home = registryOf(trio.brokers[0].store).shard
  const shards = [home, (home + 1) % SHARDS.length]
  for (const shard of shards) await requests.produce(shard)
  for (const shard of shards) await requests.offsets(shard)
  for (const shard of shards) await requests.transactions(home, shard)
  return requests.counts
}

class Requests {
  readonly counts: Counts = {}
  readonly #trio: Trio
  readonly #network: SteppedNetwork
  readonly #topic: SpreadTopic

  constructor(trio: Trio, network: SteppedNetwork, topic: SpreadTopic) {
    this.#trio = trio
    this.#network = network
    this.#topic = topic
  }

  async produce(shard: number): Promise<void> {
    const { address } = this.#trio.brokers[shard]
    const [partition] = this.#topic.partitions[shard]
    const produce = async () => (await send(address, this.#topic, partition)).errorCode
    await this.#count('Produce, the first to a shard', produce)
    await this.#count('Produce', produce)
  }

  async offsets(shard: number): Promise<void> {
    const { address } = this.#trio.brokers[shard]
    const [groupId, { name }] = [this.#trio.groupIn(shard), this.#topic]
    await commit(address, groupId, name, 1)
    await this.#count('OffsetCommit', () => commit(address, groupId, name, 2))
    await this.#count('OffsetCommit, several topics', async () => {
      const topics = [name, 'other'].map(name => ({ name, partitions: [{ committedOffset: 3 }] }))
      const request = { groupId, generationIdOrMemberEpoch: -1, topics }
      return (await call(address, 'OffsetCommit', 7, request)).topics[0].partitions[0].errorCode
    })
    await this.#count('OffsetFetch', () => offsetOf(address, groupId, name, false), 3)
    await this.#count('OffsetFetch, stable offsets', () => offsetOf(address, groupId, name), 3)
  }

  /** @param home the shard of the transactional ids @param shard that of the partition and group */
  async transactions(home: number, shard: number): Promise<void> {
    const { name, partitions } = this.#topic
    const [group, [partition]] = [this.#trio.groupIn(shard), partitions[shard]]
    const producer = await this.#trio.producerIn(home, OLD)
    const fill = async (shards: readonly number[]): Promise<void> => {
      await producer.surely(() => producer.add(name, ...shards.flatMap(one => partitions[one])))
      for (const one of shards) {
        await producer.surely(() => producer.send(name, 'tea', ...partitions[one]))
      }
    }
    // The first transaction loads the group, and lets all brokers watch for notices.
    await fill(SHARDS)
    await producer.consume(group, name, 1)
    await producer.surely(() => producer.end(true))
    await producer.reaches('CompleteCommit')

    await this.#count('AddPartitionsToTxn', () => producer.add(name, partition))
    await this.#count('Produce, opening a transaction', () => producer.send(name, 'a', partition))
    await this.#count('EndTxn, one partition', () => producer.end(true))

    await fill(shard === home ? [home] : SHARDS)
    await this.#count('AddOffsetsToTxn', () => producer.addGroup(group))
    await this.#count('TxnOffsetCommit', () => producer.offset(group, name, 2))
    await this.#count('EndTxn, partitions and offsets', () => producer.end(true))

    const modern = await this.#trio.producerIn(home, NEW)
    await this.#count('Produce, opening by KIP-890', () => modern.send(name, 'b', partition))
    await this.#count('TxnOffsetCommit, KIP-890', () => modern.offset(group, name, 3))
    await modern.surely(() => modern.end(true))
    await modern.reaches('CompleteCommit')
  }

  /** Counts only the request that the label begins with, and not the search for its broker. */
  async #count(label: string, ask: () => Promise<unknown>, expected: number = ERROR.NONE) {
    // A follower may lack the last write until a heartbeat, which would make some counts vary.
    await Promise.all(
      this.#trio.brokers.map(({ store }) =>
        store.readBarrier(SHARDS.map(shard => homeOf(store, shard))),
      ),
    )
    const [{ call }, { counts }, network] = [WireClient.prototype, this, this.#network]
    async function counted(this: WireClient, ...args: Parameters<typeof call<ApiName>>) {
      if (!label.startsWith(args[0])) return await call.apply(this, args)
      const { result, roundTrips } = await network.count(() => call.apply(this, args))
      counts[label] = [...(counts[label] ?? []), roundTrips]
      return result
    }
    const calls = mock.method(WireClient.prototype, 'call', counted).mock
    assert.equal(await ask().finally(() => calls.restore()), expected, label)
  }
}
