/**
 * Goal: the benches keep working, and count only answers that are right. Method: the compiled
 * program runs in its small mode; its figures are looked at for what was run and checked, never
 * for how fast it was.
 * @slow
 * @release
 */

import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { SoakReport } from '../../bench/soak/soak-page.ts'
import type { SoakSample } from '../../bench/soak/soak-samples.ts'
import { summaryOf, verdictOf } from '../../bench/soak/soak-summary.ts'
import { EMBEDDED_PEER_NAMES, ETCD, isInstalled } from '../../bench/store/peers/peers.ts'
import { suite as store } from '../../bench/store/suite.ts'
import { expectCharts, withoutBrowser, withPage } from '../support/browser.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { benchSmall, casesOf, type Results, targetsWithoutValue } from './bench-program.ts'

const CASES = {
  ...{ 'lookup-memtable': 11, 'lookup-table': 11, get: 8, miss: 8, scan10: 6, scan100: 6 },
  ...{ 'lookup-under-writes': 2, load: 4, flush: 4, recover: 1, put: 8, commit: 12 },
  ...{ 'commit-cpu': 4, threads: 7, 'cluster-commit': 5, 'cluster-read': 4, failover: 1 },
  ...{ idle: 2, disaster: 2, restore: 3 },
}

/**
 * `mixed` starts twelve processes; bench-against.test.ts runs two of them. `cluster-read` has a run
 * of its own, beside etcd.
 */
const WORKLOADS = Object.keys(store.workloads).filter(
  name => name !== 'mixed' && name !== 'cluster-read',
)

/** The server of S3 has a test of its own: bench-s3.test.ts. */
function runForResults(args: string[]): Promise<Results> {
  return benchSmall(args, { WAYMARK_TEST_S3: undefined })
}

suite('the bench program', () => {
  let wholeRun: Promise<Results> | undefined
  const runAll = () => (wholeRun ??= runForResults(['--peers', 'none', '--only', WORKLOADS.join()]))
  let readRun: Promise<Results> | undefined
  const runReads = () => (readRun ??= runForResults(['--only', 'cluster-read', '--peers', ETCD]))

  test('the small mode runs every case, checks answers and leaves nothing behind', async () => {
    const { setUp, ...most } = await runAll()
    const reads = await runReads()
    const figures = [...most.figures, ...reads.figures.filter(({ store }) => store !== ETCD)]
    const stdout = most.stdout + reads.stdout
    assert.ok(setUp.isSmall)
    assert.deepEqual(
      setUp.missing.map(({ name }) => name),
      ['S3'],
    )
    assert.equal(setUp.node, process.version)
    assert.deepEqual(casesOf(figures), CASES)
    assert.equal(new Set(figures.map(f => `${f.workload} ${f.variant}`)).size, figures.length)
    for (const figure of figures) {
      const { workload, variant, rounds, checked, hash, min, median, max } = figure
      const name = `${workload} ${variant}`
      assert.equal(rounds, 1, name)
      assert.ok(checked > 0, name)
      assert.match(hash, /^[0-9a-f]{8}$/, name)
      assert.ok(min > 0 && min <= median && median <= max && Number.isFinite(max), name)
      assert.ok(stdout.includes(`${variant} `), name)
    }
    // The bench itself compares: a commit that is missing and was shipped before is a wrong answer.
    for (const { variant, details = {} } of figures.filter(f => f.workload === 'disaster')) {
      const kinds = ['ms lost', 'commits lost', 'ms that status told', 'restore ms']
      for (const kind of kinds) assert.ok(Number.isFinite(details[kind]), `${variant}: ${kind}`)
    }
    assert.deepEqual(targetsWithoutValue(figures), [])
    // A majority needs an append and its answer.
    assert.ok(Number(figures.find(({ variant }) => variant.endsWith('lone'))?.details?.frames) >= 2)
  })

  test('--only runs one workload, and all calls of a lookup find the same', async () => {
    const { figures } = await runForResults(['lookups', '--only', 'tables', '--rounds', '2'])
    const own = figures.filter(({ store }) => store === 'waymark')
    assert.deepEqual(casesOf(own), { tables: 7 })
    // With 64 in flight the answers may come in another order.
    const inOrder = own.filter(({ variant }) => !/(in flight|read on)$/.test(variant))
    assert.equal(new Set(inOrder.map(({ hash }) => hash)).size, 1)
    assert.equal(
      figures.filter(({ store }) => store === 'lmdb').length,
      isInstalled('lmdb') ? 2 : 0,
    )
    for (const { rounds } of figures) assert.equal(rounds, 2)
  })

  test('the quick suite has the store and the broker, lacks nothing, and says what follows', async () => {
    const { setUp, figures, stdout } = await runForResults(['quick'])
    const own = casesOf(figures.filter(({ store }) => store === 'waymark'))
    const ofStore = { 'lookup-memtable': 3, get: 2, commit: 2, failover: 1 }
    assert.deepEqual(own, { ...ofStore, produce: 1, start: 1 })
    assert.deepEqual(setUp.missing, [])
    assert.doesNotMatch(stdout, /NOT MEASURED|MISSED/)
    assert.match(stdout, /To go on:\n.*\n {2}npm run bench -- store/)
  })

  test('a leader can be frozen, as often as --kills says', async () => {
    const args = ['--only', 'failover', '--frozen', '--shards', '1', '--kills', '2']
    const [{ variant, rounds, details = {} }] = (await runForResults(args)).figures
    assert.deepEqual([variant.endsWith('frozen'), rounds, details['shards it led']], [true, 2, 1])
    assert.ok(details['elections without a winner, most'] >= 0)
  })

  test('attached threads are compared with the main thread, and tell their CPU time', async () => {
    const figures = (await runAll()).figures.filter(({ workload }) => workload === 'threads')
    assert.equal(figures.length, CASES.threads)
    for (const { unit, variant, ratio, bestPeer, details = {} } of figures) {
      assert.equal(bestPeer, undefined)
      assert.equal(ratio === undefined, variant.includes('flushes'), variant)
      if (variant.includes('main thread')) assert.deepEqual([ratio, details['callers us']], [1, 0])
      for (const name of ['main %', 'callers us', 'main us', 'workers us', 'rest us']) {
        assert.ok(details[name] >= 0, `${variant}: ${name}`)
      }
      if (unit === 'lookups') continue
      assert.ok(details['log bytes'] > 500 && details['syncs per 1000'] > 0, variant)
    }
  })

  test('each peer is measured beside waymark, or said to be missing', async () => {
    const peers = EMBEDDED_PEER_NAMES.join()
    const args = ['--only', 'get,scan10', '--peers', peers]
    const { setUp, figures, stdout, html } = await runForResults(args)
    const present = setUp.stores.map(({ name }) => name)
    const missing = setUp.missing.map(({ name }) => name)
    assert.deepEqual([...present, ...missing].sort(), ['waymark', ...EMBEDDED_PEER_NAMES].sort())
    assert.deepEqual(new Set(figures.map(({ store }) => store)), new Set(present))
    for (const name of missing) assert.match(stdout, new RegExp(`${name} is NOT MEASURED: .`))
    for (const { ratio } of figures) assert.equal(ratio !== undefined, present.length > 1)

    for (const { variant } of figures) assert.ok(html.includes(variant), variant)
    assert.doesNotMatch(html.slice(0, html.indexOf('<script')), /https?:|NaN|undefined/)
  })

  test('etcd is measured beside a cluster, or said to be missing', async () => {
    const { setUp, figures, stdout } = await runReads()
    const isPresent = setUp.stores.some(({ name }) => name === ETCD)
    if (!isPresent) assert.match(stdout, /etcd is NOT MEASURED: ./)
    assert.equal(figures.filter(({ store }) => store === ETCD).length, isPresent ? 2 : 0)
    for (const { checked, ratio } of figures) {
      assert.ok(checked > 0)
      assert.equal(ratio !== undefined, isPresent)
    }
  })

  test('a soak checks its answers, and has a page with a plot of each second', async t => {
    const results = await runForResults(['soak', '--writer-threads', '2'])
    const { summary, samples, stdout, html } = results as Results & Omit<SoakReport, 'setUp'>
    const options = results.setUp.options as Record<string, number>
    assert.equal(samples.length, 5)
    assert.ok(summary.checked > 0)
    assert.deepEqual([options.writerThreads, options.readerThreads], [2, 1])
    assert.ok(summary.rssMaxMb > 0)
    assert.ok(samples.some(one => one.commitP99Ms > 0) && samples.some(one => one.lookupP99Ms > 0))
    assert.match(stdout, /\nMemory is (not )?flat: .* The slowest second has /)
    assert.deepEqual(targetsWithoutValue(results.figures), [])
    const directory = await temporaryDirectory()
    t.after(() => rm(directory, { recursive: true }))
    const htmlPath = join(directory, 'soak.html')
    await writeFile(htmlPath, html)
    await t.test('a browser draws it', { skip: withoutBrowser }, () =>
      withPage(pathToFileURL(htmlPath).href, {}, page => expectCharts(page, 5)),
    )
  })
})

test('the summary of a soak tells growing memory and slow seconds', () => {
  const of = (growthMb: number, slowest: number): string => {
    const samples = Array.from({ length: 100 }, (_, i) => ({
      ...{ drops: 1, lookupsPerSecond: 1, rssMb: 500 + growthMb * i },
      commitsPerSecond: i === 50 ? slowest : 1000,
    }))
    return verdictOf(summaryOf(samples as SoakSample[]))
  }
  assert.match(of(0.1, 600), /^Memory is flat: .* has 0\.60 .* under half: 0\.$/)
  const stalled = summaryOf([{ commitsPerSecond: 0, lookupsPerSecond: 0 } as SoakSample])
  assert.deepEqual([stalled.slowestCommits, stalled.slowestLookups], [0, 0])
  assert.match(of(2, 360), /^Memory is not flat: .* has 0\.36 .* under half: 1\.$/)
})
