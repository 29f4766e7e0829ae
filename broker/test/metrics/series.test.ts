/**
 * Goal: series are bounded, go with their topics and groups, and hold any name as text.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { Counts, LABELS_MAX } from '../../src/metrics/counts.ts'
import { sharedSurvey } from '../../src/metrics/shared-survey.ts'
import { call } from '../cluster/calls.ts'
import { commitOffset } from '../groups/calls.ts'
import { WireClient } from '../support/wire-client.ts'
import { remove } from '../topic-calls.ts'
import { Scrape } from './scrape.ts'

const records = [{ value: 'a' }]
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `n${i}`)

test('the series of a deleted group or topic go, and a new topic of its name begins at 0', async () => {
  await using broker = await Broker.start({ topics: { a: { records }, b: { records } } })
  const client = await WireClient.connect(broker.address)
  for (const group of ['kept', 'gone']) {
    for (const topic of ['a', 'b']) await commitOffset(client, group, topic, 0)
  }
  assert.equal((await Scrape.of(broker)).all('group_lag').length, 4)
  await call(broker.address, 'DeleteGroups', 2, { groupsNames: ['gone'] })
  await remove(client, 'b')
  assert.doesNotMatch(await broker.metrics(), /"gone"|"b"/)
  await broker.produce('b', records)
  const scrape = await Scrape.of(broker)
  assert.deepEqual(scrape.by('topic', 'received_records_total'), { a: 1, b: 1 })
  assert.deepEqual(
    scrape.all('group_lag').map(({ labels }) => labels),
    [{ group: 'kept', topic: 'a' }],
  )
})

test('hostile names of groups stay text, each in a series of its own', async () => {
  await using broker = await Broker.start({ topics: { a: { records } } })
  const client = await WireClient.connect(broker.address)
  const labels = new Map([
    ['x"} 1\nown{a="', 'x\\"} 1\\\\x0aown{a=\\"'],
    ['\u001b[2J', '\\\\x1b[2J'],
    ['\\x1b[2J', '\\\\x5cx1b[2J'],
    ['a\u2028\u202e\u2066', 'a\\\\u2028\\\\u202e\\\\u2066'],
    ['a\\u2028', 'a\\\\x5cu2028'],
    ['ends with \\', 'ends with \\\\'],
    ...['__proto__', '(other)', '', '<b>é😀', '$&'].map(name => [name, name] as const),
  ])
  for (const group of labels.keys()) await commitOffset(client, group, 'a', 0)
  const found = (await Scrape.of(broker)).all('group_lag').map(({ labels }) => labels.group)
  assert.deepEqual(found.sort(), [...labels.values()].sort())
})

test('topics and groups beyond the limit share a series, whose counter never falls', async () => {
  const names = namesOf(LABELS_MAX + 3)
  const topics = Object.fromEntries(names.slice(3).map(name => [name, { records }]))
  await using broker = await Broker.start({ topics })
  for (const name of names.slice(0, 3)) await broker.produce(name, records)
  const client = await WireClient.connect(broker.address)
  await Promise.all(names.map(name => commitOffset(client, name, 'n0', 0)))
  const scrape = await Scrape.when(broker, now => now.sum('group_lag') > 0)
  const received = scrape.by('topic', 'received_records_total')
  for (const values of [received, scrape.by('group', 'group_lag')]) {
    assert.deepEqual([Object.keys(values).length, values['(other)']], [LABELS_MAX + 1, 3])
  }
  const [named] = Object.keys(received)
  for (const name of [named, ...names.filter(one => !(one in received))]) await remove(client, name)
  // A scrape frees the label.
  await broker.metrics()
  await broker.produce('new', records)
  const after = (await Scrape.of(broker)).by('topic', 'received_records_total')
  assert.deepEqual([after[named], after.new, after['(other)']], [undefined, 1, 3])
})

test('counts forget deleted topics also when nobody scrapes', () => {
  let alive = ''
  let looks = 0
  const counts = new Counts(topicId => {
    looks++
    return topicId === alive
  })
  for (alive of namesOf(10 * LABELS_MAX)) assert.ok(counts.topic(alive).hasLabel)
  looks = 0
  counts.topics()
  assert.ok(looks < 100, `${looks} topics were kept`)
})

test('scrapes share a survey, reuse a large one, and drop one that has failed', async () => {
  const results = [{ rows: 1 }, new Error('no rows'), { rows: 1_000_000 }]
  const failures: unknown[] = []
  let reads = 0
  const read = async (): Promise<{ rows: number }> => {
    const result = results[reads++]
    if (result instanceof Error) throw result
    return result
  }
  const survey = sharedSurvey(read, error => failures.push(error))
  assert.deepEqual(await Promise.all([survey.get(), survey.get()]), [results[0], results[0]])
  assert.deepEqual([await survey.get(), failures], [undefined, [results[1]]])
  assert.deepEqual([await survey.get(), await survey.get()], [results[2], results[2]])
  assert.equal(reads, 3)
})

test('a scrape gives the last survey when the next one hangs', async () => {
  const reads = [Promise.resolve({ rows: 1 }), new Promise<never>(() => {})]
  const survey = sharedSurvey(() => reads.shift() ?? assert.fail('a third read'), assert.ifError)
  assert.deepEqual([await survey.get(), await survey.get()], [{ rows: 1 }, { rows: 1 }])
})
