/**
 * Goal: a thread without a block cache reads blocks from the local file, also those that the worker
 * has in its cache, and lets go of a file that the local cache has removed.
 * Method: a table's file, and memory that says so of a block.
 */
import assert from 'node:assert/strict'
import { fstatSync } from 'node:fs'
import { rm, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { TableBuilder } from '../../../src/codec/table/table-builder.ts'
import { ColdRead } from '../../../src/shared/tables/cold-read.ts'
import { TableFiles } from '../../../src/shared/tables/table-files.ts'
import type { TableHandle } from '../../../src/shared/tables/table-handle.ts'
import { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { addRow } from '../../codec/table/add-row.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

async function writeTable() {
  const builder = new TableBuilder({
    ...{ shard: new Uint8Array(16), createdAt: 1, compression: 'none' as const, blockBytes: 64 },
    ...{ prefixLength: () => 0, timestampOf: () => undefined },
  })
  for (let i = 0; i < 12; i++) {
    addRow(builder, {
      key: Uint8Array.of(i),
      sequence: 1,
      isDelete: false,
      value: new Uint8Array(60).fill(i),
    })
  }
  const { bytes } = builder.finish()
  const source = {
    sizeBytes: bytes.length,
    read: (offset: number, length: number) => bytes.subarray(offset, offset + length),
  }
  const memory = TableMemory.open(source, 'table')
  const directory = await temporaryDirectory()
  await writeFile(join(directory, 'table'), bytes)
  const table = { name: 'table', number: 1, indexOf: () => memory } as unknown as TableHandle
  return { bytes, source, memory, directory, table }
}

test('a lent file stays open until it is given back, since another may get its number', async () => {
  const { directory } = await writeTable()
  const files = new TableFiles(directory)
  const file = files.lend('table')
  assert.ok(file !== undefined)
  assert.equal(files.lend('none'), undefined)
  files.closeFile('table')
  files.close()
  assert.ok(fstatSync(file.fd).isFile())
  files.giveBack(file)
  assert.throws(() => fstatSync(file.fd), { code: 'EBADF' })
  await rm(directory, { recursive: true })
})

test('a file that was opened while the cache removed it costs one miss', async () => {
  const { bytes, memory, directory, table } = await writeTable()
  const path = join(directory, 'table')
  const files = new TableFiles(directory)
  const removeAndFetch = async () => {
    await truncate(path)
    await rm(path)
    await writeFile(path, bytes)
  }
  const { end } = files.block(table, memory, 1)
  await removeAndFetch()
  assert.throws(() => files.block(table, memory, 1), ColdRead)
  assert.equal(files.block(table, memory, 1).end, end)
  files.close()
  await rm(directory, { recursive: true })
})

test('the blocks of a request stay whole, and the next request has their memory', async () => {
  const { source, memory, directory, table } = await writeTable()
  const files = new TableFiles(directory)
  const blocks = Array.from({ length: 12 }, (_, number) => files.block(table, memory, number))
  for (const [number, { bytes, start, end }] of blocks.entries()) {
    const { offset, rawBytes } = memory.placeOf(number)
    assert.deepEqual(bytes.subarray(start, end), source.read(offset, rawBytes))
  }
  files.beginRequest(undefined)
  assert.ok(files.block(table, memory, 5).bytes.buffer === blocks[0].bytes.buffer)
  files.close()
  await rm(directory, { recursive: true })
})

test('a long request does not decode the same blocks again and again', async t => {
  const { source, memory, directory, table } = await writeTable()
  const files = new TableFiles(directory)
  const decodings = t.mock.method(files, 'borrow').mock
  for (let i = 0; i < 600; i++) {
    const { bytes, start, end } = files.block(table, memory, i % 12)
    const { offset, rawBytes } = memory.placeOf(i % 12)
    assert.deepEqual(bytes.subarray(start, end), source.read(offset, rawBytes))
  }
  // The first eight blocks go into the reused memory, and are decoded a second time.
  assert.equal(decodings.callCount(), 8 + 12)
  files.beginRequest(undefined)
  files.block(table, memory, 11)
  assert.equal(decodings.callCount(), 8 + 12 + 1)
  files.close()
  await rm(directory, { recursive: true })
})

test('close() leaves a file open until its last loan ends', async () => {
  const { directory } = await writeTable()
  const files = new TableFiles(directory)
  const [first, second] = [files.lend('table'), files.lend('table')]
  assert.ok(first !== undefined && second !== undefined)
  files.close()
  for (const file of [first, second]) {
    assert.ok(fstatSync(file.fd).isFile())
    files.giveBack(file)
  }
  assert.throws(() => fstatSync(first.fd), { code: 'EBADF' })
  await rm(directory, { recursive: true })
})
