/** Has both brokers compact the same batches, and compares the records that they keep. */
import assert from 'node:assert/strict'
import { Dice } from '../../../test/support/dice.ts'
import type { Broker, StoredRecord } from '../../src/index.ts'
import { batchesOf } from '../../src/log/producers/stored-batches.ts'
import { decodeBatch } from '../../src/testing/batches.ts'
import { batchBytes } from '../batches.ts'
import { COMPACT, randomRecords } from '../compaction/support.ts'
import { CODECS } from '../compressors.ts'
import { fetch } from '../model/calls.ts'
import { createTopic, until, type WireClient, withClient } from '../support/wire-client.ts'
import { check, produceBatch } from '../support/wire-records.ts'
import type { Side } from './brokers.ts'
import { RESOURCE, UNKNOWN_ID } from './sequences/common.ts'

const SEGMENT_MS = 1000
const BATCHES = 20
/** The second round removes the tombstones of the first. */
const ROUNDS = 2
const CONFIGS = {
  ...COMPACT,
  'segment.ms': `${SEGMENT_MS}`,
  'min.cleanable.dirty.ratio': '0',
  'delete.retention.ms': '0',
}

/** Kafka's cleaner looks every 15 s. The sequences need no more, because it would disturb them. */
export async function hurryCleaner(kafka: Side): Promise<void> {
  const configs = [{ name: 'log.cleaner.backoff.ms', configOperation: 0, value: '100' }]
  const resources = [{ resourceType: RESOURCE.BROKER, resourceName: '', configs }]
  check((await kafka.ask('IncrementalAlterConfigs', 1, { resources })).responses[0].errorCode)
}

/** @param codec the name of one of CODECS */
export async function compareCompaction(
  kafka: Side,
  ours: Broker,
  codec: string,
  seed: number,
): Promise<void> {
  const dice = new Dice(seed)
  const topic = `compaction-${codec.replaceAll(' ', '-')}`
  const addresses = [kafka.address, ours.address]
  for (const address of addresses) await createTopic(address, topic, 1, CONFIGS)
  let [time, count] = [Date.now() - 60_000, 0]
  for (let round = 0; round < ROUNDS; round++) {
    const records = Array.from({ length: BATCHES }, () => randomRecords(dice, time))
    time += 2 * SEGMENT_MS
    // Kafka compacts only closed segments. This record's time closes one, and its key replaces none.
    records.push({ keys: [`end ${round}`], values: ['end'], timestamps: [time] })
    count += records.flatMap(({ keys }) => keys).length
    for (const address of addresses) {
      await withClient(address, async client => {
        for (const one of records) {
          const batch = batchBytes({ ...one, codec: CODECS[codec] })
          check((await produceBatch(client, topic, 0, batch)).errorCode)
        }
      })
    }
    await ours.advanceTime(0)
    const kept = await ours.records(topic, { encoding: 'utf8' })
    assert.ok(kept.length < count / 2 && kept.some(({ value }) => value === null))
    await withClient(kafka.address, async client => {
      await until('Kafka has compacted', async () => {
        const keys = (await recordsAt(client, topic, count)).map(({ key }) => key)
        return new Set(keys).size === keys.length
      })
      assert.deepEqual(kept, await recordsAt(client, topic, count))
    })
  }
}

async function recordsAt(
  client: WireClient,
  name: string,
  end: number,
): Promise<StoredRecord<string>[]> {
  const topic = { name, topicId: UNKNOWN_ID }
  const found: StoredRecord<string>[] = []
  for (let offset = 0; offset < end; ) {
    const [{ errorCode, records }] = await fetch(client, 12, [{ topic, partition: 0, offset }])
    check(errorCode)
    for (const batch of batchesOf(Buffer.concat(records))) {
      found.push(...decodeBatch(batch, 0, 2 ** 20, String))
      offset = batch.lastOffset + 1
    }
  }
  return found
}
