/**
 * Goal: a watcher on another thread or node misses no change, and costs few polls.
 * Method: a real subscriber and real feeds, joined by a line whose messages the test delivers.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { FedLogWatches } from '../../../src/main/shard/fed-log-watches.ts'
import { LogFeed, POLL_LOGS_MAX } from '../../../src/main/shard/log-feed.ts'
import {
  anyChange,
  type LogChange,
  type LogWatcher,
  WatchIndex,
} from '../../../src/main/shard/watch-index.ts'
import { clock } from '../../../src/shared/clock.ts'
import { Dice } from '../../support/dice.ts'
import { seeds } from '../../support/seeds.ts'

function rigOf(t: TestContext) {
  const timers = new Set<{ task(): void }>()
  t.mock.method(clock, 'setTimeout', (task: () => void) => {
    const timer = { task, unref() {} }
    timers.add(timer)
    return timer
  })
  t.mock.method(clock, 'clear', (timer: never) => timers.delete(timer))
  const index = new WatchIndex()
  /** The log of each commit. Its sequence is its position, from 1. */
  const commits: number[] = []
  const line: ((isLost: boolean) => void)[] = []
  const travel = () =>
    new Promise<void>((resolve, reject) => line.push(isLost => (isLost ? reject() : resolve())))
  const counts = { polls: 0 }
  const watches = new FedLogWatches(() => {
    const feed = new LogFeed({
      watchLogs(watcher) {
        index.add(watcher, tp => 256 * tp[0] + tp[1])
        watcher.changed(anyChange(commits.length))
      },
      unwatchLogs: watcher => index.remove(watcher),
    })
    return {
      async poll(update) {
        counts.polls++
        await travel()
        try {
          return await feed.poll(update)
        } finally {
          await travel()
        }
      },
      close: () => void line.push(() => feed.close()),
    }
  })
  const deliver = async (isLost = false) => {
    line.shift()?.(isLost)
    await nextTurn()
  }
  return {
    ...{ index, commits, counts, watches, timers, deliver },
    async settle() {
      do await deliver()
      while (line.length > 0)
    },
    runTimers() {
      for (const timer of [...timers]) if (timers.delete(timer)) timer.task()
    },
    commit(log: number) {
      const sequence = commits.push(log)
      index.logs.get(log)?.tell({ sequence, sizeBytes: 1, extentCount: 1 })
    },
    watch(logs: number[], readAt = commits.length) {
      const watcher = {
        ...{ logs, readAt, toldBytes: 0, toldAt: readAt },
        partitions: logs.map(log => Uint8Array.of(log >> 8, log)),
        entries: undefined as LogWatcher['entries'],
        changed({ sequence, sizeBytes }: LogChange) {
          if (sequence > readAt) watcher.toldBytes += sizeBytes
          watcher.toldAt = Math.max(watcher.toldAt, sequence)
        },
      }
      watches.add(watcher)
      return watcher
    },
  }
}

test('changes between two polls are kept, and add up', async t => {
  const rig = rigOf(t)
  const watcher = rig.watch([1])
  await rig.settle()
  rig.commit(1)
  await nextTurn()
  for (const log of [1, 1, 2]) rig.commit(log)
  await rig.settle()
  assert.deepEqual([watcher.toldBytes, watcher.toldAt], [3, 3])
})

test('a commit costs one poll for all watchers, and their next fetches cost none', async t => {
  const rig = rigOf(t)
  const watchAll = () => Array.from({ length: 100 }, (_, i) => rig.watch([i % 5, 9]))
  const watchers = watchAll()
  await rig.settle()
  rig.counts.polls = 0
  for (const log of [0, 1, 2, 3, 4]) rig.commit(log)
  await rig.settle()
  for (const watcher of watchers) rig.watches.remove(watcher)
  rig.runTimers()
  rig.commit(7)
  const next = watchAll()
  await rig.settle()
  assert.deepEqual([rig.counts.polls, watchers[99].toldBytes, next[99].toldBytes], [1, 1, 0])

  for (const watcher of next.slice(1)) rig.watches.remove(watcher)
  for (const _ of [1, 2]) rig.runTimers()
  await rig.settle()
  assert.deepEqual([...rig.index.logs.keys()], [0, 9], 'logs without watchers leave')
})

test('more logs than fit into a poll are all watched', async t => {
  const rig = rigOf(t)
  const watcher = rig.watch(Array.from({ length: POLL_LOGS_MAX + 1 }, (_, log) => log))
  await rig.settle()
  for (const log of watcher.logs) rig.commit(log)
  await rig.settle()
  assert.equal(watcher.toldBytes, POLL_LOGS_MAX + 1)
})

for (const seed of seeds(1)) {
  test('no change is lost among late watchers, sweeps, lost messages and new feeds', async t => {
    const dice = new Dice(seed)
    const rig = rigOf(t)
    const log = () => dice.whole(0, 5)
    const watchers: ReturnType<typeof rig.watch>[] = []
    const leave = (count: number) => watchers.splice(0, count).map(one => rig.watches.remove(one))
    const steps = [
      () =>
        watchers.push(
          rig.watch([log(), log()], Math.max(0, rig.commits.length - dice.whole(0, 2))),
        ),
      () => leave(dice.whole(0, 3)),
      () => rig.commit(log()),
      () => rig.deliver(),
      () => rig.deliver(dice.whole(0, 5) === 0),
      () => (dice.whole(0, 9) === 0 ? rig.watches.restart() : rig.runTimers()),
    ]
    for (let round = 0; round < 400; round++) {
      for (let step = 0; step < 12; step++) await dice.pick(steps)()
      rig.runTimers()
      await rig.settle()
      for (const { logs, readAt, toldBytes, toldAt } of watchers) {
        const after = (sequence: number) =>
          rig.commits.slice(sequence).filter(one => logs.includes(one)).length
        assert.ok(toldBytes >= after(readAt) && after(toldAt) === 0, `seed ${seed}, round ${round}`)
      }
    }
    leave(watchers.length)
    for (const _ of [1, 2]) rig.runTimers()
    await rig.settle()
    assert.deepEqual([rig.index.logs.size, rig.timers.size], [0, 0])
  })
}
