/**
 * Goal: every client reads across the gap that a restore leaves.
 * Method: one broker that was restored from a checkpoint, with a record before and after the gap.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GAP, put, Scene } from '../../restore/scene.ts'
import type { Client, Start } from '../client.ts'
import { skipOf } from '../clients.ts'

export function testGaps(clients: readonly Client[]): void {
  test('clients read across a gap', { timeout: 120_000, concurrency: true }, async t => {
    const scene = await Scene.of(t)
    const source = await scene.start()
    await put(source, 'before')
    await source.store.checkpoint('early')
    const [broker] = await scene.restore(source, {}, { at: { checkpoint: 'early' } })
    await put(broker, 'after')
    const check = async (client: Client): Promise<void> => {
      const read = async (count: number, start: Start): Promise<unknown[]> => {
        const messages = await client.consume(broker.address, 'topic', count, start)
        return messages.map(({ offset, value }) => [offset, value])
      }
      // This client knows no control batches, and shows every marker.
      const marker = client.name === 'kafka-python' ? [[GAP, '\0'.repeat(6)]] : []
      const rest = [...marker, [1 + GAP, 'after']]
      assert.deepEqual(await read(1 + rest.length, 'beginning'), [[0, 'before'], ...rest])
      // A consumer that had read lost records is within the gap.
      assert.deepEqual(await read(rest.length, { offset: 1000 }), rest)
    }
    await Promise.all(
      clients.map(client => t.test(client.name, { skip: skipOf(client) }, () => check(client))),
    )
  })
}
