/**
 * Goal: what a producer was told is true, whatever fails: each acknowledged batch is in the log at
 * its offset, once, and in the order of its producer.
 * Method: idempotent producers write and send again, with lost answers, while the broker is killed
 * at random moments, or its bucket fails and is slow. WAYMARK_BROKER_RUNS sets how often.
 * @slow
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { MetastoreError, type PutAnswer, type PutOptions } from 'waymark'
import { Random } from '../../../test/support/random.ts'
import { GIVEN_SEED, seedCount } from '../../../test/support/seeds.ts'
import { TestBucket } from '../../../test/support/test-bucket.ts'
import { Broker } from '../../src/node/broker.ts'
import { BrokerProcess } from '../clients/broker-process.ts'
import { pauseAtRandom } from '../support/random-pauses.ts'
import { WireClient } from '../support/wire-client.ts'
import { createTopic, newProducerId, type Topic } from './calls.ts'
import { Reader, Writer } from './writer.ts'

pauseAtRandom()

const RUNS = seedCount('WAYMARK_BROKER_RUNS', 5)
const LIMITS = { timeout: 60_000 + 10_000 * RUNS }
const PARTITIONS = 4
/** Of each partition. */
const WRITERS = 2
const RECORDS_PREFIX = 'object/'

const random = new Random(GIVEN_SEED ?? Date.now())

interface Written {
  readonly topic: Topic
  readonly partition: number
  readonly writers: readonly Writer[]
}

/** New producers write to a new topic while `fail` is at work, and until all is acknowledged. */
async function writeWhile(
  address: string,
  name: string,
  fail: (partitions: readonly Written[]) => Promise<void>,
): Promise<void> {
  const client = await WireClient.connect(address)
  const topic = await createTopic(client, name, PARTITIONS)
  const partitions: Written[] = []
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const ids = await Promise.all(Array.from({ length: WRITERS }, () => newProducerId(client)))
    const writers = ids.map(id => new Writer(id, topic, partition, new Random(id)))
    partitions.push({ topic, partition, writers })
  }
  client.close()
  let isOver = false
  const failing = fail(partitions).finally(() => {
    isOver = true
  })
  const writers = partitions.flatMap(partition => partition.writers)
  await Promise.all([failing, ...writers.map(writer => writer.write(address, () => isOver))])
  await readAll(address, partitions)
}

/** Everything that is acknowledged by now must be in the log. */
async function readAll(address: string, partitions: readonly Written[]): Promise<void> {
  const reading = partitions.map(async ({ topic, partition, writers }) => {
    const acknowledged = writers.map(({ offsets }) => [...offsets])
    const reader = new Reader(topic, partition)
    await reader.read(address)
    for (const [i, { producerId }] of writers.entries()) reader.expect(producerId, acknowledged[i])
  })
  await Promise.all(reading)
}

test('kills of the broker lose nothing', LIMITS, async () => {
  await using broker = await BrokerProcess.start()
  const { address } = broker
  for (let run = 0; run < RUNS; run++) {
    await writeWhile(address, `topic-${run}`, async partitions => {
      await sleep(random.below(500))
      await broker.killAndRestart()
      await readAll(address, partitions)
    })
  }
})

/** While `isStormy`, puts of records are slow, fail, or are done although they fail. */
class StormyBucket extends TestBucket {
  isStormy = false
  refusals = 0

  override async put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    const luck = this.isStormy && key.startsWith(RECORDS_PREFIX) ? random.below(100) : 100
    if (luck < 30) await sleep(10 * luck)
    if (luck < 10) {
      this.refusals++
      throw new MetastoreError('UNAVAILABLE', 'no access', { details: { isRefusal: true } })
    }
    const answer = await super.put(key, body, options)
    if (luck < 20) throw new Error('the answer was lost')
    return answer
  }
}

test('a bucket that fails and is slow loses nothing', LIMITS, async ({ signal }) => {
  const dataDir = await mkdtemp(join(tmpdir(), 'waymark-broker-test-'))
  const bucket = new StormyBucket()
  const broker = await Broker.start({
    metastore: { dataDir, objectStore: bucket, shards: 2, workers: 1, durability: 'os' },
    ...{ objectBytesMax: 10_000, uploadIntervalMs: 1, cacheBytesMax: 1_000_000 },
  })
  const { address } = broker
  try {
    for (let run = 0; run < RUNS; run++) {
      await writeWhile(address, `topic-${run}`, async partitions => {
        bucket.isStormy = true
        const following = partitions.map(({ topic, partition }) =>
          new Reader(topic, partition).read(address, () => !bucket.isStormy),
        )
        // One put in ten is refused, so a storm on slow cores may need longer to meet one.
        do await sleep(500, undefined, { signal })
        while (bucket.refusals === 0)
        bucket.isStormy = false
        await Promise.all(following)
      })
    }
  } finally {
    await broker.close()
    await rm(dataDir, { recursive: true })
  }
})
