/**
 * Goal: when a synchronous read has opened a table, it is open for all threads. The caller may go on
 * with such reads, and then no answer of an I/O thread is handled.
 * Method: a store over an I/O pool and a worker that note what they are asked.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tableKey } from '../../../src/codec/bucket/bucket-layout.ts'
import {
  type Manifest,
  putTable,
  type TableDescription,
} from '../../../src/codec/bucket/manifest.ts'
import { ByteReader, ByteWriter } from '../../../src/codec/bytes.ts'
import { type TableOwner, TableStore } from '../../../src/main/shard/table-store.ts'
import type { IoRunner } from '../../../src/main/threads/io-pool.ts'
import type { BlockSource } from '../../../src/shared/tables/table-handle.ts'
import type { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import type { FetchedMessage, TableMessage } from '../../../src/shared/threads/messages.ts'

const TABLE: TableDescription = {
  ...{ shard: '11111111-2222-4333-8444-555555555555', epoch: 1, id: 1, level: 0 },
  ...{ sizeBytes: 100, checksum: '0123456789abcdef', rows: 1, deletes: 0 },
  ...{ smallestKey: Uint8Array.of(1), greatestKey: Uint8Array.of(2) },
  ...{ smallestSequence: 1, greatestSequence: 1 },
}

test('a table that a synchronous read has opened is not opened again', async () => {
  const posted: TableMessage[] = []
  const fetched: FetchedMessage[] = []
  const link = {
    post: (message: TableMessage | FetchedMessage) =>
      'fetch' in message ? fetched.push(message) : posted.push(message),
    begin: () => new ByteWriter(),
    send: () => {},
  }
  const owner = { number: 0, link } as unknown as TableOwner
  const tasks: string[] = []
  const anew = new SharedArrayBuffer(8)
  const io = {
    run: async ({ type }: { type: string }) => {
      tasks.push(type)
      return { memory: anew, fetchedBytes: 0 }
    },
  }
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  const options = { cacheBytesMax: 0, tableMemoryBytesMax: 1000, logger }
  const store = new TableStore(io as unknown as IoRunner, '/nonexistent', options, () => {})
  const manifest = { tables: [TABLE] } as unknown as Manifest
  const [handle] = store.tablesOf(owner, manifest, {} as BlockSource).level0
  const memory = { memory: new SharedArrayBuffer(8), sizeBytes: 8 } as TableMemory
  store.opened(handle, memory)
  assert.equal(handle.memory, memory)
  assert.deepEqual(posted, [{ table: tableKey(TABLE), memory: memory.memory, isFlushed: false }])

  // The worker has asked for the table before it got the posted memory.
  const request = new ByteWriter().varint(1).u8(1).u8(0).varint(0).varint(0)
  putTable(request, TABLE)
  store.onFetch(owner, new ByteReader(request.take(), 'fetch'))
  await new Promise(setImmediate)
  assert.deepEqual(tasks, [])
  assert.equal(fetched[0].memory, memory.memory)
})
