/**
 * Goal: Kafka Streams with exactly_once_v2 gives each result once while brokers and its own
 * instances are killed.
 * Method: two instances of WordCount.java count a steady flow of words on three brokers. Each result
 * names its input, and has the count from the state store. After each kill the program must commit
 * newer words.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { DirectoryBucket } from '../chaos/buckets.ts'
import { ChaosCluster } from '../chaos/cluster.ts'
import { Journal } from '../chaos/journal.ts'
import type { ReceivedMessage } from '../clients/client.ts'
import { kafkajsClient, produceEvenly } from '../clients/kafkajs-client.ts'
import { eventually, TopicClient } from '../history/topic-client.ts'
import { JvmProgram, SKIP_PROGRAMS } from './jvm-program.ts'

const PARTITIONS = 3
const ALL_PARTITIONS = [0, 1, 2]
const WORDS = 17
const BATCH_RECORDS = 5
const GROUP = 'word-count'
const REPARTITION = 'word-count-by-word-repartition'
const CHANGELOG = 'word-count-counts-changelog'

const wordOf = (id: number): string => `word-${id % WORDS}`

/** An idempotent producer of the ids from 0 on, each with its word. */
class WordFlow implements AsyncDisposable {
  sent = 0
  #isEnding = false
  readonly #flowing: Promise<void>

  constructor(words: TopicClient, journal: Journal) {
    this.#flowing = this.#flow(words).catch(error => journal.problem(error))
  }

  async #flow(words: TopicClient): Promise<void> {
    const producerId = await eventually('a producer id', () => words.newProducerId())
    for (let baseSequence = 0; !this.#isEnding; baseSequence += BATCH_RECORDS) {
      const send = async (partition: number): Promise<void> => {
        const first = this.sent + partition * BATCH_RECORDS
        const ids = Array.from({ length: BATCH_RECORDS }, (_, i) => first + i)
        const batch = batchBytes({
          ...{ producerId, producerEpoch: 0, baseSequence, timestamps: ids.map(() => Date.now()) },
          ...{ keys: ids.map(String), values: ids.map(wordOf) },
        })
        await eventually(`the words from ${first} on`, async () => {
          const [answer] = await words.produce(partition, [batch])
          return answer?.errorCode === ERROR.NONE
        })
      }
      await Promise.all([...ALL_PARTITIONS.map(send), sleep(100)])
      this.sent += PARTITIONS * BATCH_RECORDS
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isEnding = true
    return this.#flowing
  }
}

/** The instances of the program, by the names of their directories. */
class Instances implements AsyncDisposable {
  /** The results that all instances have computed, whether they were committed or not. */
  computed = 0
  readonly #directory: string
  readonly #brokers: string
  readonly #running = new Map<string, JvmProgram>()
  /** The instances that have computed a result in their present process, and those that stall. */
  readonly #states = new Map<string, 'computes' | 'stalls'>()

  constructor(directory: string, addresses: readonly string[]) {
    this.#directory = directory
    this.#brokers = addresses.join(',')
  }

  start(name: string): void {
    const home = join(this.#directory, name)
    mkdirSync(home, { recursive: true })
    this.#states.delete(name)
    const onLine = (line: string): void => {
      if (line !== 'stalls') this.computed++
      this.#states.set(name, line === 'stalls' ? line : 'computes')
    }
    const command = ['WordCount', this.#brokers, join(home, 'state')]
    this.#running.set(name, new JvmProgram(home, command, onLine))
  }

  /** Kills an instance that has written a result and not committed it. */
  async killWithinTransaction(name: string): Promise<void> {
    const instance = this.#running.get(name) as JvmProgram
    await this.until(`a result of ${name}`, () => this.#states.has(name))
    instance.write('\n')
    await this.until(`the stall of ${name}`, () => this.#states.get(name) === 'stalls')
    await instance.end('SIGKILL')
  }

  /** @throws Error at once when an instance ends by itself */
  async until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
    const all = [...this.#running.values()]
    await eventually(
      () => [what, ...all.map(({ log }) => log)].join('\n'),
      () => {
        for (const instance of all) instance.checkAlive()
        return isSo()
      },
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map(instance => instance.end('SIGKILL')))
  }
}

/** Waits until the program has committed some of the records that come from now on. */
async function awaitProgress(instances: Instances, topic: TopicClient): Promise<void> {
  const ofPartition = async (partition: number): Promise<void> => {
    let end: number | undefined
    await instances.until(`a commit in ${topic.topic}, partition ${partition}`, async () => {
      end ??= await topic.endOf(partition)
      return end !== undefined && ((await topic.committed(GROUP, partition)) ?? -1) > end
    })
  }
  await Promise.all(ALL_PARTITIONS.map(ofPartition))
}

function checkResults(results: readonly ReceivedMessage[], sent: number): void {
  const counts = new Map<string | null, number>()
  const ids = results.map(({ key, value }) => {
    const [count, id] = `${value}`.split(' ').map(Number)
    counts.set(key, (counts.get(key) ?? 0) + 1)
    assert.deepEqual([key, count], [wordOf(id), counts.get(key)], `the result of id ${id}`)
    return id
  })
  assert.deepEqual(
    ids.toSorted((a, b) => a - b),
    Array.from({ length: sent }, (_, id) => id),
  )
}

const OPTIONS = { skip: SKIP_PROGRAMS, timeout: 540_000 }

test('Kafka Streams gives each result once under kills', OPTIONS, async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const journal = new Journal(line => t.diagnostic(line))
  const bucket = new DirectoryBucket(directory)
  await using cluster = await ChaosCluster.start({ directory, bucket, journal })
  const { addresses } = cluster
  using words = new TopicClient(addresses, 'words', PARTITIONS)
  using counts = new TopicClient(addresses, 'counts', PARTITIONS)
  using byWord = new TopicClient(addresses, REPARTITION, PARTITIONS)
  await words.create()
  await counts.create()
  await using instances = new Instances(directory, addresses)
  await using flow = new WordFlow(words, journal)
  const survive = async (what: string, happen: () => Promise<void> | void): Promise<void> => {
    await happen()
    await awaitProgress(instances, byWord)
    journal.note(`commits after ${what}`)
  }

  await survive('the start', () => {
    for (const name of ['first', 'second']) instances.start(name)
  })
  // The new process has the same transactional id, so it aborts the open transaction.
  await survive('the kill and restart of an instance', async () => {
    await instances.killWithinTransaction('first')
    instances.start('first')
  })
  // Between them, the brokers lead all partitions and coordinate all transactions and the group.
  for (const node of cluster.nodes) {
    await survive(`the kill of broker ${node.nodeId}`, () => node.kill())
    await node.start()
    await cluster.heal()
  }
  // This transaction is open when the brokers die, and only its time-out aborts it. The other
  // instance takes the state from the changelog.
  await survive('the loss of an instance and the kill of all brokers', async () => {
    await instances.killWithinTransaction('second')
    await Promise.all(cluster.nodes.map(node => node.kill()))
    await Promise.all(cluster.nodes.map(node => node.start()))
  })

  await flow[Symbol.asyncDispose]()
  const { sent } = flow
  await kafkajsClient.consume(addresses[0], 'counts', sent)
  await instances[Symbol.asyncDispose]()
  // A result too many would come before these records.
  await produceEvenly(addresses[0], 'counts', PARTITIONS, ['end', 'end', 'end'])
  const all = await kafkajsClient.consume(addresses[0], 'counts', sent + PARTITIONS)
  checkResults(
    all.filter(({ value }) => value !== 'end'),
    sent,
  )
  t.diagnostic(`${sent} words, ${instances.computed} results computed`)
  assert.ok(instances.computed > sent, 'the results of aborted transactions were computed again')
  const policy = await kafkajsClient.admin.getConfig(addresses[0], CHANGELOG, 'cleanup.policy')
  assert.equal(policy, 'compact')
  assert.ok((await eventually('the start', () => byWord.startOf(0))) > 0, 'Streams deletes records')
  assert.deepEqual(journal.problems, [])
})
