/**
 * Goal: the local cache stays within its bytes, keeps what is used, reports what it evicts, and
 * takes over the files of an earlier instance. Method: small files in a temporary directory.
 */
import assert from 'node:assert/strict'
import fs, { existsSync } from 'node:fs'
import { mkdir, open, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import test, { after } from 'node:test'
import { LocalCache } from '../../../src/main/shard/local-cache.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const SILENT = { debug() {}, info() {}, warn() {}, error() {} }

const directories: string[] = []
after(() => Promise.all(directories.map(path => rm(path, { recursive: true, force: true }))))

async function newDirectory(): Promise<string> {
  const path = await temporaryDirectory()
  directories.push(path)
  return path
}

class Fixture {
  readonly used = new Set<string>()
  readonly evicted: string[] = []
  readonly cache: LocalCache

  readonly directory: string

  constructor(directory: string, bytesMax: number) {
    this.directory = directory
    this.cache = new LocalCache({
      directory,
      bytesMax,
      takeUsed: name => this.used.delete(name),
      isFavoured: name => name.startsWith('commits/'),
      onEvicted: name => this.evicted.push(name),
      logger: SILENT,
    })
  }

  async put(name: string, sizeBytes: number): Promise<void> {
    const path = join(this.directory, name)
    await mkdir(dirname(path), { recursive: true })
    await writeFile(path, new Uint8Array(sizeBytes).fill(1))
    this.cache.added(name, sizeBytes)
  }
}

test('when the cache is full, the unused file is removed, also from disk', async () => {
  const fixture = new Fixture(await newDirectory(), 100)
  await fixture.put('a/1.sst', 40)
  await fixture.put('a/2.sst', 40)
  fixture.used.add('a/1.sst')
  await fixture.put('a/3.sst', 40)
  await fixture.cache.close()
  assert.deepEqual(fixture.evicted, ['a/2.sst'])
  assert.equal(fixture.cache.sizeBytes, 80)
  assert.equal(existsSync(join(fixture.directory, 'a/1.sst')), true)
  assert.equal(existsSync(join(fixture.directory, 'a/2.sst')), false)
  assert.equal(existsSync(join(fixture.directory, 'a/3.sst')), true)
})

test('when all files were used, one is removed, the newest last', async () => {
  const fixture = new Fixture(await newDirectory(), 100)
  await fixture.put('1.sst', 60)
  fixture.used.add('1.sst')
  fixture.used.add('2.sst')
  await fixture.put('2.sst', 60)
  assert.deepEqual(fixture.evicted, ['1.sst'])
  // One that is larger than the whole cache goes too.
  await fixture.put('3.sst', 200)
  assert.deepEqual(fixture.evicted, ['1.sst', '2.sst', '3.sst'])
  assert.equal(fixture.cache.sizeBytes, 0)
  await fixture.cache.close()
})

test('ranges that overlap count once, by the pages that they touch', async () => {
  const { cache, evicted } = new Fixture(await newDirectory(), 5 * 4096)
  for (let i = 0; i < 100; i++) cache.addedRange('1.sst', 1e6, 4000 + i, 9000)
  assert.deepEqual([cache.sizeBytes, evicted], [4 * 4096, []])
  cache.addedRange('2.sst', 100, 0, 100)
  assert.equal(cache.sizeBytes, 5 * 4096)
})

test('files that commits need stay while others come and go, up to their share', async () => {
  const fixture = new Fixture(await newDirectory(), 100)
  await fixture.put('commits/1.sst', 30)
  for (let i = 0; i < 5; i++) await fixture.put(`${i}.sst`, 30)
  assert.deepEqual(fixture.evicted, ['0.sst', '1.sst', '2.sst'])
  await fixture.put('commits/2.sst', 30)
  await fixture.put('commits/3.sst', 30)
  assert.deepEqual(fixture.evicted.slice(3), ['3.sst', 'commits/1.sst'])
  await fixture.cache.close()
})

test('ranges of one file add up; a removed file is reported once', async () => {
  const fixture = new Fixture(await newDirectory(), 1000)
  await fixture.put('1.sst', 10)
  fixture.cache.added('1.sst', 20)
  assert.equal(fixture.cache.sizeBytes, 30)
  fixture.cache.remove('1.sst')
  fixture.cache.remove('1.sst')
  await fixture.cache.close()
  assert.equal(fixture.cache.sizeBytes, 0)
  assert.deepEqual(fixture.evicted, ['1.sst'])
  assert.equal(existsSync(join(fixture.directory, '1.sst')), false)
})

test('a removed file leaves the disk, though an idle thread has it open', async () => {
  const fixture = new Fixture(await newDirectory(), 100_000)
  await fixture.put('1.sst', 50_000)
  const held = await open(join(fixture.directory, '1.sst'))
  fixture.cache.remove('1.sst')
  await fixture.cache.close()
  const { blocks } = await held.stat()
  await held.close()
  assert.equal(blocks, 0)
})

test('takes over existing files, removes half-written ones, and evicts down to its limit', async () => {
  const directory = await newDirectory()
  const before = new Fixture(directory, 1_000_000)
  for (let i = 0; i < 4; i++) await before.put(`d/t/${i}.sst`, 8192)
  await writeFile(join(directory, 'd/t/5.sst.123.tmp'), 'torn')
  await before.cache.close()
  const after = new Fixture(directory, 20_000)
  await after.cache.load()
  await after.cache.close()
  assert.equal(existsSync(join(directory, 'd/t/5.sst.123.tmp')), false)
  assert.equal(after.evicted.length, 2)
  const left = [0, 1, 2, 3].filter(i => existsSync(join(directory, `d/t/${i}.sst`)))
  assert.equal(left.length, 2)
})

test('an empty or absent directory is an empty cache', async () => {
  const fixture = new Fixture(join(await newDirectory(), 'absent'), 100)
  await fixture.cache.load()
  assert.equal(fixture.cache.sizeBytes, 0)
})

test('room for tables that are being written counts against the limit, up to half of it', async () => {
  const fixture = new Fixture(await newDirectory(), 1000)
  const { cache } = fixture
  for (const name of ['a', 'b', 'c', 'd', 'e']) await fixture.put(name, 200)
  await cache.withRoom(400, async first => {
    assert.deepEqual([first, cache.sizeBytes], [400, 600])
    await fixture.put('f', 200)
    assert.equal(cache.sizeBytes, 600)
    assert.equal(await cache.withRoom(400, async second => second), 100)
  })
  await assert.rejects(cache.withRoom(400, () => Promise.reject(new Error('failed'))))
  assert.equal(await cache.withRoom(2000, async bytes => bytes), 500)
  await cache.close()
})

test('a full disk shrinks the cache, which grows again only into free space', async t => {
  const fixture = new Fixture(await newDirectory(), 1000)
  const { cache } = fixture
  let freeBytes = 0
  t.mock.method(fs, 'statfsSync', () => ({ blocks: 1, bavail: freeBytes, bsize: 1 }))
  for (let i = 0; i < 8; i++) await fixture.put(`${i}.sst`, 100)
  cache.yieldSpace(150)
  assert.equal(cache.sizeBytes, 500)
  freeBytes = 200
  await fixture.put('8.sst', 100)
  assert.equal(cache.sizeBytes, 500)
  assert.equal(await cache.withRoom(1000, async bytesMax => bytesMax), 250)
  freeBytes = 10_000
  for (let i = 9; i < 20; i++) await fixture.put(`${i}.sst`, 100)
  assert.equal(cache.sizeBytes, 1000)
  // Room that is reserved already may exceed the lowered limit.
  await cache.withRoom(400, async () => cache.yieldSpace(1000))
  assert.equal(cache.sizeBytes, 0)
  await cache.close()
})
