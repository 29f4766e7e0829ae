/**
 * Goal: every client reads across the holes and the empty extents that compaction leaves.
 * Method: one compacted log, read from its start and from offsets whose records are gone.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../../src/index.ts'
import {
  compacted,
  extentsOf,
  ON_DEMAND,
  wordOf,
  write,
  writeLarge,
} from '../../compaction/support.ts'
import { CODECS } from '../../compressors.ts'
import { connect, send } from '../../testing/support.ts'
import type { Client, Start } from '../client.ts'
import { skipOf } from '../clients.ts'

const LEFT = ['2:x=large', '4:b=1', '6:c=1', '9:d=1', '11:e', '13:y=large', '15:a=large']

export function testHoles(clients: readonly Client[]): void {
  test('clients read a compacted log', { timeout: 120_000, concurrency: true }, async t => {
    await using broker = await Broker.start({ ...ON_DEMAND, topics: compacted() })
    await write(broker, 'a=1 a=2')
    await writeLarge(broker, 'x')
    await write(broker, 'a=3 b=1 a=4 c=1 a=5')
    await send(await connect(t, broker), 'topic', '', {
      ...{ keys: ['a', 'd', 'e', 'e', 'a'], values: ['7', '1', '1', null, '8'] },
      ...{ timestamps: new Array(5).fill(Date.now()), codec: CODECS.zstd },
    })
    await writeLarge(broker, 'y')
    await write(broker, 'a=9')
    await writeLarge(broker, 'a')
    await broker.advanceTime(0)
    const empty = (await extentsOf(broker)).filter(({ sizeBytes }) => sizeBytes === 0)
    assert.deepEqual(
      empty.map(({ baseOffset }) => baseOffset),
      [0, 14],
    )

    const check = async (client: Client): Promise<void> => {
      const expect = async (start: Start, left: readonly string[]): Promise<void> => {
        const messages = await client.consume(broker.address, 'topic', left.length, start)
        assert.deepEqual(messages.map(wordOf), left)
      }
      await expect('beginning', LEFT)
      await expect({ offset: 7 }, LEFT.slice(3))
    }
    await Promise.all(
      clients.map(client => t.test(client.name, { skip: skipOf(client) }, () => check(client))),
    )
  })
}
