/**
 * Goal: under eight minutes of overload by a real client, both brokers keep 70 % of their link's
 * rate, answer each request in time, recover when the load falls, and lose nothing.
 * Method: real time, threads and sockets. Twenty producers of librdkafka offer 4 MB/s to a link of
 * 2, and maintenance runs. Their messages do not expire, unless WAYMARK_EXPIRY_MS says when: the
 * client's default is 300000.
 * @slow
 * @release
 * @twoCores
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { describe, test } from 'node:test'
import { Metastore } from '../../../src/index.ts'
import { DirectoryObjectStore } from '../../../src/shared/bucket/stores/directory-object-store.ts'
import { projectRoot } from '../../../test/support/project-root.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Ends } from '../../src/base/ending.ts'
import { pythonCommand } from '../clients/programs.ts'
import { skipWithoutDebian } from '../leaderless/clients/clients.ts'
import { type BrokerKind, startBroker } from './brokers.ts'
import { FREE_LINK, LinkBucket } from './link-bucket.ts'

const LINK_MBS = 2
const EXPIRY_MS = Number(process.env.WAYMARK_EXPIRY_MS ?? 0)
const ROUND_INTERVAL_MS = 60_000
const LOAD = {
  ...{ partitions: 320, offerMBs: 4, overloadS: 480, periodS: 60, expiryMs: EXPIRY_MS },
  // At 70 % of the link, the producers' queues of 336 MB are empty after 280 s.
  ...{ calmMBs: 0.2, calmSMax: 360, drainedBytes: 2e6 },
}

interface Period {
  readonly phase: 'overload' | 'calm'
  readonly seconds: number
  readonly ackedBytes: number
  readonly backlogBytes: number
  readonly failed: number
  readonly timeouts: number
}

/** The lists are by partition. */
interface Records {
  readonly logs: number[][]
  readonly acknowledged: [number: number, offset: number | null][][]
  readonly unsent: number
  readonly fatal: string[]
}

async function overload(kind: BrokerKind, ends: Ends): Promise<[Period[], Records]> {
  const directory = await temporaryDirectory()
  ends.add(() => rm(directory, { recursive: true, force: true }))
  const objects = new DirectoryObjectStore(join(directory, 'bucket'))
  await objects.makeRoot()
  const bucket = new LinkBucket(objects)
  const store = await Metastore.open({
    ...{ dataDir: join(directory, 'data'), objectStore: bucket, shards: 3, workers: 1 },
    ...{ durability: 'os', sharedObjects: kind === 'log' },
  })
  ends.add(() => store.close())
  const topics = { live: LOAD.partitions }
  const broker = await startBroker(store, { broker: kind, topics, hasTimers: true })
  ends.add(() => broker.close())
  if (kind === 'log') {
    const rounds = setInterval(() => broker.maintain(['live']).catch(() => {}), ROUND_INTERVAL_MS)
    ends.add(() => clearInterval(rounds))
  }
  bucket.link = { ...FREE_LINK, linkMBs: LINK_MBS, putMs: 60, getMs: 25 }
  const [program, ...args] = pythonCommand('/usr/bin/python3', '../lasting/overload_librdkafka.py')
  const settings = JSON.stringify({ ...LOAD, address: `127.0.0.1:${broker.port}` })
  const client = spawn(program, [...args, settings], {
    cwd: projectRoot,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  ends.add(() => client.kill('SIGKILL'))

  const periods: Period[] = []
  for await (const line of createInterface(client.stdout)) {
    const report = JSON.parse(line)
    if (report.phase === 'read') return [periods, report]
    if (report.phase === 'end') {
      bucket.link = FREE_LINK
      client.stdin.write('\n')
      continue
    }
    periods.push(report)
    const uploaded = `${bucket.counts.upMB.toFixed(0)} MB uploaded so far`
    console.log(`${kind}: ${goodputOf(report).toFixed(2)} MB/s, ${uploaded}, ${line}`)
  }
  throw new Error('the client has ended early')
}

function goodputOf({ ackedBytes, seconds }: Period): number {
  return ackedBytes / 1e6 / seconds
}

function expectRecords({ logs, acknowledged, unsent, fatal }: Records): void {
  assert.deepEqual({ unsent, fatal }, { unsent: 0, fatal: [] })
  for (const [partition, log] of logs.entries()) {
    const name = `partition ${partition}`
    const numbers = acknowledged[partition].map(([number]) => number).sort((a, b) => a - b)
    assert.ok(numbers.length > 0, `${name} got nothing through`)
    // An expired message may be in the log, and the client repeats others in its next epoch.
    const known = new Set(numbers)
    const kept = EXPIRY_MS > 0 ? [...new Set(log)].filter(one => known.has(one)) : log
    assert.deepEqual(kept, numbers, name)
    for (const [number, offset] of acknowledged[partition]) {
      if (offset !== null) assert.equal(log[offset], number, `offset ${offset} of ${name}`)
    }
  }
}

describe('a real librdkafka overloads', { concurrency: 2, skip: skipWithoutDebian() }, () => {
  for (const kind of ['log', 'own'] as const) {
    test(kind === 'log' ? "the example's broker" : "Waymark's broker", async () => {
      const ends = new Ends()
      const [periods, records] = await overload(kind, ends).finally(() => ends.run())
      expectRecords(records)
      // A broker commits up to 20 s of the link at once, so single minutes vary too much.
      const rates = periods.filter(({ phase }) => phase === 'overload').map(goodputOf)
      const least = Math.min(...rates.slice(1).map((rate, i) => (rate + rates[i]) / 2))
      assert.ok(least >= 0.7 * LINK_MBS, `two minutes had only ${least.toFixed(2)} MB/s`)
      assert.ok((periods.at(-1) as Period).backlogBytes <= LOAD.drainedBytes, 'a backlog is left')
      if (EXPIRY_MS > 0) return
      const failing = periods.filter(({ timeouts, failed }) => timeouts + failed > 0)
      assert.deepEqual(failing, [], 'minutes with timeouts or failed messages')
    })
  }
})
