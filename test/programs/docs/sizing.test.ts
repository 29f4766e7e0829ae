/**
 * Goal: the sizes and request counts that the formulas of docs/sizing.md begin with are true, and
 * its model for many cores follows from its inputs.
 * Method: measures them on a real store, and compares them with the page's tables; computes the
 * model anew.
 * @slow
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { countText } from '../../../src/main/base/units.ts'
import { Workload } from '../../../src/main/cli/tuning/workload.ts'
import { ROOT, Shell } from '../../main/cli/shell.ts'

const page = readFileSync(join(ROOT, 'docs/sizing.md'), 'utf8')

function numbersOf(name: string): number[] {
  const row = page.split('\n').find(line => line.startsWith(`| ${name} |`)) ?? assert.fail(name)
  const cells = row.split('|').slice(2)
  return cells.map(cell => Number.parseFloat(cell.replaceAll(' ', '')))
}

/** The row of this name has the measured numbers, within 15 %. */
function expectRow(name: string, measured: number[]): void {
  const written = numbersOf(name)
  const isNear = measured.every((value, i) => Math.abs(value - written[i]) <= 0.15 * written[i])
  assert.ok(isNear, `${name}: measured ${measured}, written ${written}`)
}

/** A row of the model, by the formulas of the page. */
function modelRow(cores: number): string {
  const diskMb = Number(/assumed to write (\d+) MB a second/.exec(page)?.[1])
  const ratesOf = (call: string): Record<string, number> => {
    const [callers, workers, main, rest, logBytes] = numbersOf(call)
    return {
      'the cores': (1e6 * cores) / (callers + workers + main + rest),
      'the main thread': 1e6 / main,
      'the disk': (1e6 * diskMb) / logBytes,
    }
  }
  const [[full, commits]] = Object.entries(ratesOf('a commit')).sort((a, b) => a[1] - b[1])
  const lookups = Math.min(...Object.values(ratesOf('a lookup')))
  const [callers, workers, main, , logMb] = numbersOf('a commit').map(one => (one * commits) / 1e6)
  const rounded = (rate: number): string => countText(Number(rate.toPrecision(2)))
  const threads = [Math.ceil(callers), Math.ceil(workers), `${Math.round(100 * main)} %`]
  const cells = [cores, rounded(commits), ...threads, Math.round(logMb), full, rounded(lookups)]
  return `| ${cells.join(' | ')} |`
}

test('the model for 4 to 64 cores follows from the measured inputs', () => {
  const rows = [4, 8, 16, 32, 64].map(modelRow).join('\n')
  assert.ok(page.includes(` --- |\n${rows}\n\n`), `the rows must be:\n${rows}`)
})

test('bytes of a commit in the log, in a memtable and in a table', async () => {
  await using shell = await Shell.open()
  await using store = await Metastore.open({
    dataDir: shell.path('data'),
    objectStore: 'memory:bytes',
    shards: 1,
  })
  const workload = new Workload(store, 125)
  const commits = 10_000
  for (let done = 0; done < commits; done += 250) {
    await Promise.all(Array.from({ length: 250 }, () => workload.commit()))
  }
  const [{ logBytes, memtableBytes }] = (await store.status()).shards
  await store.flush()
  const { flushedBytes, tableMemoryBytes } = (await store.status()).storage
  expectRow(
    'a commit of ten extents',
    [logBytes, memtableBytes, flushedBytes, tableMemoryBytes].map(bytes => bytes / commits),
  )
})

test('requests to the bucket of a tail object, a flush, a compaction and a collection', async t => {
  await using shell = await Shell.open()
  const options = { dataDir: shell.path('data'), objectStore: 'memory:requests', shards: 1 }
  await using store = await Metastore.open({ ...options, tailIntervalMs: 10 })
  const metrics = await engineOf(store).metrics()
  const counts = (): number[] => {
    const { put = 0, list = 0, abortUploads = 0, get = 0, head = 0 } = metrics.bucketUse().requests
    return [put + list + abortUploads, get + head]
  }
  const expectRequests = (name: string, work: () => Promise<unknown>): Promise<void> =>
    t.test(name, async () => {
      const before = counts()
      await work()
      expectRow(
        name,
        counts().map((count, i) => count - before[i]),
      )
    })
  const workload = new Workload(store, 1)
  const ship = async (): Promise<void> => {
    await workload.put()
    while ((await store.status()).recoveryPointMs > 0) await sleep(5)
  }
  await ship()
  await store.flush()
  await ship()
  await expectRequests('tail object', ship)
  await expectRequests('flush', () => store.flush())
  await expectRequests('compaction', () => store.compact())
  await expectRequests('garbage collection', () => engineOf(store).atLeader('collectGarbage', 0))
})
