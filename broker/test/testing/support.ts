/** Shared helpers for the tests in this folder. */
import type { TestContext } from 'node:test'
import type { Broker } from '../../src/index.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import { batchBytes, type NewBatch } from '../batches.ts'
import { produce } from '../model/calls.ts'
import { WireClient } from '../support/wire-client.ts'

export const DAY_MS = 86_400_000
export const CLOSED_CONNECTION = /connection/

/** A connection that ends with the test. */
export async function connect(t: TestContext, broker: Broker): Promise<WireClient> {
  const client = await WireClient.connect(broker.address)
  t.after(() => client.close())
  return client
}

/** Sends one record to partition 0. */
export async function send(
  client: WireClient,
  name: string,
  value: string,
  batch: NewBatch = {},
): Promise<{ errorCode: number; baseOffset: number }> {
  const bytes = batchBytes({ timestamps: [Date.now()], value: Buffer.from(value), ...batch })
  const topic = { name, topicId: NO_UUID }
  const [{ errorCode, baseOffset }] = await produce(client, 9, [{ topic, partition: 0, bytes }])
  return { errorCode, baseOffset }
}

export async function valuesOf(broker: Broker, topic: string): Promise<(string | null)[]> {
  return (await broker.records(topic, { encoding: 'utf8' })).map(({ value }) => value)
}

export async function groupsOf(client: WireClient): Promise<string[]> {
  const { groups } = await client.call('ListGroups', 4, { statesFilter: [], typesFilter: [] })
  return groups.map(({ groupId }) => groupId).sort()
}
