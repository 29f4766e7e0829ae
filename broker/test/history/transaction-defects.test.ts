/**
 * Goal: the checker finds each breach of transactions in the history of a real broker that has a
 * defect, and nothing in that of a sound one.
 * Method: as in defects.test.ts. One script has overlapping transactions, an abort, a loop, a fenced
 * producer and a dead one.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { lagLedgers } from '../support/lagging-ledger.ts'
import type { Finding, TransactionFindingKind } from './findings.ts'
import { type Answering, type Args, removeBatch, spoil } from './spoiling.ts'
import { checkTransactions } from './transaction-check.ts'
import type { TransactionEvent } from './transaction-events.ts'
import { TransactionClients } from './transaction-topics.ts'
import { type Protocol, Transactor } from './transactor.ts'
import { consumerOf, WireLoop } from './wire-loop.ts'

const TIMEOUT = { timeout: 120_000 }
const DEADLINE_MS = 600_000

let broker: Broker
before(async () => {
  broker = await Broker.start()
})
after(() => broker.close())

/** @param patienceMs of the last reads */
async function play(
  name: string,
  protocol: Protocol,
  patienceMs?: number,
): Promise<TransactionEvent[]> {
  const events: TransactionEvent[] = []
  const onEvent = (event: TransactionEvent): void => void events.push(event)
  const topics = { input: `${name}-in`, outputs: [`${name}-out`] }
  using clients = new TransactionClients([broker.address], topics, TIMEOUT.timeout)
  for (const client of clients.all) await client.create()
  const [input, output] = clients.all
  const signal = AbortSignal.timeout(TIMEOUT.timeout)
  const start = (client: string): Promise<Transactor> => {
    const settings = { client, protocol, timeoutMs: DEADLINE_MS, via: input, onEvent, signal }
    return Transactor.start(settings, `${name} ${client}`)
  }
  const [first, second, member] = await Promise.all(['first', 'second', 'member'].map(start))

  // Two transactions write, and then each tries to read the other.
  await Promise.all([first.write(input, 0, [undefined]), second.write(input, 1, [undefined])])
  await first.write(output, 0, [undefined])
  first.hasRead(await consumerOf(input, onEvent, 'first').poll(1))
  second.hasRead(await consumerOf(input, onEvent, 'second').poll(0))
  for (const transactor of [first, second]) await transactor.end('committed')

  await first.write(output, 1, [undefined])
  await first.end('aborted')

  const loop = new WireLoop(clients, onEvent, name)
  for (let round = 0; round < 2; round++) {
    await first.write(input, 2, [undefined, undefined])
    await first.end('committed')
    await member.consume(name, await loop.transform(member, [2]))
    await member.end('committed')
  }

  await second.write(output, 1, [undefined])
  await start('second')
  await second.haunt(output, 1)

  // Its producer dies.
  await first.write(output, 1, [undefined])
  await broker.advanceTime(2 * DEADLINE_MS)
  return [...events, ...(await clients.readLast([name], patienceMs))]
}

/** EndTxn does the opposite of this call. They are: two commits, the abort, and further commits. */
function turnOutcome(t: TestContext, turned: number): void {
  spoil(t, 'EndTxn', (call, sound, _, request) => {
    if (call === turned) Object.assign(request, { committed: !request.committed })
    return sound()
  })
}

/** The first two fetches are those within transactions. */
function ignoreIsolation(t: TestContext, calls: number): void {
  spoil(t, 'Fetch', (call, sound, _, request) => {
    if (call <= calls) Object.assign(request, { isolationLevel: 0 })
    return sound()
  })
}

/** The loop's second round begins so many offsets away from its commit. */
function moveOffset(t: TestContext, by: number): void {
  spoil(t, 'OffsetFetch', async (call, sound) => {
    const answer = await sound()
    const [found] = answer?.topics[0].partitions ?? []
    if (call === 2) Object.assign(found, { committedOffset: found.committedOffset + by })
    return answer
  })
}

async function offsetsTaken({ topics }: Args<'TxnOffsetCommit'>[1]): Answering<'TxnOffsetCommit'> {
  const [
    {
      name,
      partitions: [{ partitionIndex }],
    },
  ] = topics
  const partitions = [{ partitionIndex, errorCode: ERROR.NONE }]
  return { throttleTimeMs: 0, topics: [{ name, partitions }] }
}

interface Defect {
  readonly kind: TransactionFindingKind
  readonly name: string
  /** @param name begins the names of the topics */
  readonly build: (t: TestContext, name: string) => void
  /** Other kinds of findings that follow from it. */
  readonly also?: readonly Finding['kind'][]
}

const DEFECTS: readonly Defect[] = [
  { kind: 'abortedRead', name: 'commits instead of aborting', build: t => turnOutcome(t, 3) },
  { kind: 'earlyRead', name: 'serves an open transaction', build: t => ignoreIsolation(t, 1) },
  {
    kind: 'readCycle',
    name: 'serves two open transactions to each other',
    build: t => ignoreIsolation(t, 2),
    also: ['earlyRead'],
  },
  {
    kind: 'lostTransaction',
    name: 'aborts instead of committing',
    build: t => turnOutcome(t, 2),
    also: ['lost'],
  },
  {
    kind: 'tornTransaction',
    name: 'takes a transaction for aborted in one of its partitions',
    build: (t, name) => removeBatch(t, 0, { topic: `${name}-out`, partition: 0 }),
    also: ['lost'],
  },
  {
    kind: 'tornTransaction',
    name: 'commits the records of a transaction without its offsets',
    build: t =>
      spoil(t, 'TxnOffsetCommit', (call, sound, _, request) =>
        call === 2 ? offsetsTaken(request) : sound(),
      ),
  },
  {
    kind: 'stuck',
    name: 'misses the deadline of a transaction',
    build: t =>
      spoil(t, 'InitProducerId', (_, sound, __, request) => {
        Object.assign(request, { transactionTimeoutMs: 5 * DEADLINE_MS })
        return sound()
      }),
  },
  {
    kind: 'zombie',
    name: 'does not fence the former producer of an id',
    build: t =>
      spoil(t, 'InitProducerId', (call, sound, _, request) => {
        if (call === 4) Object.assign(request, { transactionalId: 'another' })
        return sound()
      }),
    also: ['abortedRead'],
  },
  { kind: 'outputTwice', name: 'tells an earlier offset', build: t => moveOffset(t, -1) },
  {
    kind: 'outputMissing',
    name: 'tells a later offset',
    build: t => moveOffset(t, 2),
    also: ['skip'],
  },
]

for (const [i, { kind, name, build, also = [] }] of DEFECTS.entries()) {
  test(`${kind}: a broker that ${name}`, TIMEOUT, async t => {
    build(t, `defect-${i}`)
    const events = await play(`defect-${i}`, 'old', kind === 'stuck' ? 200 : undefined)
    const { findings } = checkTransactions(events, [])
    assert.deepEqual(new Set(findings.map(found => found.kind)), new Set([kind, ...also]))
  })
}

for (const protocol of ['old', 'KIP-890'] as const) {
  test(`nothing is found with a coordinator whose replica lags: ${protocol}`, TIMEOUT, async () => {
    using lag = lagLedgers()
    assert.deepEqual(checkTransactions(await play(`lag-${protocol}`, protocol), []).findings, [])
    assert.ok(lag.outdated > 0)
  })

  test(`nothing is found of a sound broker that loses answers: ${protocol}`, TIMEOUT, async t => {
    using lost = broker.fault({ api: 'EndTxn', drop: 'answer', times: 3 })
    const events = await play(protocol, protocol)
    await lost.done
    assert.deepEqual(checkTransactions(events, []).findings, [])
    const ended = events.flatMap(event => (event.type === 'ended' ? [event.outcome] : []))
    assert.deepEqual(ended.toSorted(), ['aborted', ...new Array(6).fill('committed')])

    await t.test('commits that were never answered are judged by their records', () => {
      const unanswered = events.filter(({ type }) => type !== 'ended')
      const inDoubt = { whole: 6, absent: 0 }
      assert.deepEqual(checkTransactions(unanswered, []), { findings: [], inDoubt })
    })
  })
}
