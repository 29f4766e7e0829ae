/**
 * Goal: rows are flushed when they have waited for the interval, and so are the shards that keep the
 * log too long, wherever they are led. Method: candidates and a clock of our own.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { type FlushCandidate, FlushSchedule } from '../../../src/main/storage/flush-schedule.ts'
import { clock } from '../../../src/shared/clock.ts'

class Candidate implements FlushCandidate {
  unflushedSince: number | undefined
  lastFlushAt = 0
  readonly calls: string[] = []
  readonly #settlers: { resolve: () => void; reject: (error: Error) => void }[] = []

  flush(): Promise<void> {
    this.calls.push('flush')
    return new Promise((resolve, reject) => this.#settlers.push({ resolve, reject }))
  }

  async settle(error?: Error): Promise<void> {
    const settler = this.#settlers.shift()
    if (error === undefined) settler?.resolve()
    else settler?.reject(error)
    for (let i = 0; i < 5; i++) await Promise.resolve()
  }
}

class Fixture {
  now = 0
  readonly log = {
    ...{ sizeBytes: 0, isFull: false, holding: [] as number[] },
    shorten: (): number[] => this.log.holding,
    onDiskFull: () => {},
  }
  readonly flushedElsewhere: number[] = []
  readonly cutManifests: number[] = []
  readonly candidates = [new Candidate(), new Candidate()]
  readonly failures: unknown[] = []
  readonly schedule: FlushSchedule

  constructor() {
    clock.monotonicMs = () => this.now
    this.schedule = new FlushSchedule({
      candidateOf: shard => this.candidates[shard],
      flushElsewhere: async shard => this.flushedElsewhere.push(shard),
      cutManifests: shard => this.cutManifests.push(shard),
      shards: this.candidates.length,
      log: this.log,
      flushIntervalMs: 1000,
      logBytesMax: 100,
      onFailure: error => this.failures.push(error),
    })
  }
}

test('a shard with rows is flushed when the interval has passed since its last flush', () => {
  const fixture = new Fixture()
  const [first, second] = fixture.candidates
  first.unflushedSince = 900
  second.unflushedSince = 900
  second.lastFlushAt = 500
  fixture.now = 999
  fixture.schedule.look()
  assert.deepEqual([first.calls, second.calls], [[], []])
  fixture.now = 1000
  fixture.schedule.look()
  assert.deepEqual([first.calls, second.calls], [['flush'], []])
  fixture.now = 1500
  fixture.schedule.look()
  assert.deepEqual([first.calls, second.calls], [['flush'], ['flush']])
})

test('a row that came while the last flush went on waits no longer than the interval', () => {
  const fixture = new Fixture()
  const [first] = fixture.candidates
  first.unflushedSince = 100
  first.lastFlushAt = 700
  // Looks are 125 ms apart.
  fixture.now = 975
  fixture.schedule.look()
  assert.deepEqual(first.calls, [])
  fixture.now = 1099
  fixture.schedule.look()
  assert.deepEqual(first.calls, ['flush'])
})

test('without rows nothing is flushed however long ago the last flush was', () => {
  const fixture = new Fixture()
  fixture.now = 1_000_000
  fixture.schedule.look()
  assert.deepEqual(fixture.candidates[0].calls, [])
})

test('one flush of a shard at a time; a failure is told and tried again', async () => {
  const fixture = new Fixture()
  const [candidate] = fixture.candidates
  candidate.unflushedSince = 0
  fixture.now = 2000
  fixture.schedule.look()
  fixture.schedule.look()
  assert.deepEqual(candidate.calls, ['flush'])
  await candidate.settle(new Error('no bucket'))
  assert.equal(fixture.failures.length, 1)
  fixture.schedule.look()
  assert.deepEqual(candidate.calls, ['flush', 'flush'])
})

test('a log that is too long: the shards that hold its oldest part are flushed', () => {
  const fixture = new Fixture()
  const [first, second] = fixture.candidates
  fixture.log.holding = [1, 2]
  fixture.log.sizeBytes = 100
  fixture.schedule.look()
  assert.deepEqual([second.calls, fixture.flushedElsewhere], [[], []])
  fixture.log.sizeBytes = 101
  fixture.schedule.look()
  fixture.schedule.look()
  assert.deepEqual([first.calls, second.calls], [[], ['flush']])
  // Another node leads the third.
  assert.deepEqual(fixture.flushedElsewhere, [2])
})

test('a full disk flushes the shards that hold the oldest part of a short log', () => {
  const fixture = new Fixture()
  fixture.log.holding = [1]
  fixture.log.isFull = true
  fixture.schedule.look()
  const flushes = fixture.candidates.map(({ calls }) => calls.length)
  assert.deepEqual([flushes, fixture.cutManifests], [[0, 1], [1]])
})
