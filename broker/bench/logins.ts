/** The workloads `tls` and `logins`: one broker with a plain listener and one with TLS. */
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Answers } from '../../bench/answers.ts'
import type { Round } from '../../bench/measure.ts'
import type { SaslMechanism } from '../src/index.ts'
import { freePorts } from '../src/network/free-ports.ts'
import { BrokerProcess, type BrokerSettings } from './broker-process.ts'
import { makeCertificates } from './certificates.ts'
import { quantileMs } from './fast-topics.ts'
import { LARGE, type LoadResult, SINGLE, type Topic } from './load.ts'
import type { Login } from './login.ts'
import { ownGenerator } from './own-generator.ts'
import { countMessages, createTopic, WireClient } from './wire-client.ts'
import type { BenchContext, Variant } from './workloads.ts'

const PARTITIONS = 16
const USER = { username: 'bench', password: 'the password of the bench' }
const LOGINS_A_SECOND = 100

type Place = Omit<Topic, 'topic'>

/** @param use gets the way by the plain listener, and that by the other */
async function withListeners(
  { directory, profiles }: BenchContext,
  settings: Pick<BrokerSettings, 'bucket' | 'cacheBytesMax'>,
  mechanism: SaslMechanism,
  use: (plain: Place, secure: Place & { login: Login }) => Promise<Round>,
): Promise<Round> {
  const folder = await mkdtemp(join(directory, 'certificates-'))
  const { caFile, broker: tls } = makeCertificates(folder)
  const [port] = await freePorts(1)
  const listeners = [{}, { port, tls, sasl: [mechanism] }]
  const users = { [USER.username]: USER.password }
  const broker = await BrokerProcess.start(directory, { ...settings, listeners, users }, profiles)
  try {
    const login = { caFile, sasl: { mechanism, ...USER } }
    const plain = { address: broker.address, partitions: PARTITIONS }
    return await use(plain, { ...plain, address: `127.0.0.1:${port}`, login })
  } finally {
    await broker.close()
    await rm(folder, { recursive: true })
  }
}

export function tlsThroughput(context: BenchContext): Variant[] {
  const { generator, isSmall } = context
  const messages = (isSmall ? 2 : 320) * LARGE.batchMessages
  const variantOf = (name: 'produce' | 'consume'): Variant => ({
    variant: `${name}, 1 KiB, 16 partitions, TLS`,
    unit: 'messages',
    operationBytes: LARGE.messageBytes,
    run: () => {
      const cacheBytesMax = (name === 'consume' ? 512 : 256) * 1024 ** 2
      const settings = { bucket: 'directory', cacheBytesMax } as const
      return withListeners(context, settings, 'SCRAM-SHA-512', async (plain, secure) => {
        const topic = 'measured'
        const produce = (place: Place): Promise<LoadResult> =>
          generator.produce({ ...LARGE, ...place, topic, messages })
        const consume = (place: Place): Promise<LoadResult> =>
          generator.consume({ ...place, topic, messages })
        await createTopic(plain.address, topic, PARTITIONS)
        await produce(secure)
        const load = name === 'produce' ? produce : consume
        // Without, with, with, without: a broker that warms up or slows down favours neither.
        const results: LoadResult[] = []
        for (const place of [plain, secure, secure, plain]) results.push(await load(place))
        const answers = new Answers()
        for (const result of results) answers.expect(result.messages, messages)
        const written = name === 'produce' ? 1 + results.length : 1
        answers.expect(await countMessages(plain.address, topic), written * messages)
        const plainMs = results[0].elapsedMs + results[3].elapsedMs
        const elapsedMs = results[1].elapsedMs + results[2].elapsedMs
        const details = {
          'MB/s without TLS': (2 * messages * LARGE.messageBytes) / plainMs / 1000,
          'of that rate (must: 0.6)': plainMs / elapsedMs,
        }
        return { operations: 2 * messages, elapsedMs, answers, details }
      })
    },
  })
  return [variantOf('produce'), variantOf('consume')]
}

export function besideLogins(context: BenchContext): Variant[] {
  const variantOf = (mechanism: SaslMechanism): Variant => ({
    variant: `1000 a second, ${mechanism} with TLS`,
    unit: 'messages',
    run: () =>
      withListeners(context, { bucket: 'directory' }, mechanism, async (plain, secure) => {
        const topic = 'measured'
        const paced = (count: number, perSecond = 1000): Promise<LoadResult> => {
          const load = { ...SINGLE, ...plain, topic, inFlight: 10_000, perSecond }
          return ownGenerator.produce({ ...load, messages: context.isSmall ? 16 : count })
        }
        await createTopic(plain.address, topic, PARTITIONS)
        const [warmUp] = await whileLoggingIn(secure, paced(8000, 4000))
        const quiet = await paced(4000)
        const [busy, loginsASecond] = await whileLoggingIn(secure, paced(4000))
        const answers = new Answers()
        const sent = warmUp.messages + quiet.messages + busy.messages
        answers.expect(await countMessages(plain.address, topic), sent)
        const details = {
          'logins a second': loginsASecond,
          'ms p99 without': quantileMs(quiet, 0.99),
          'ms p99 with': quantileMs(busy, 0.99),
          'times the p99 (must: at most 2)': quantileMs(busy, 0.99) / quantileMs(quiet, 0.99),
        }
        return { operations: busy.messages, elapsedMs: busy.elapsedMs, answers, details }
      }),
  })
  return [variantOf('SCRAM-SHA-512'), variantOf('PLAIN')]
}

/** Each login is a new connection with a whole handshake. @returns the logins a second too */
async function whileLoggingIn(
  { address, login }: { address: string; login: Login },
  load: Promise<LoadResult>,
): Promise<[LoadResult, number]> {
  const logins: Promise<void>[] = []
  const startedAt = performance.now()
  for (let result: LoadResult | undefined; ; ) {
    if (result !== undefined) {
      await Promise.all(logins)
      return [result, (1000 * logins.length) / (performance.now() - startedAt)]
    }
    logins.push(WireClient.connect(address, login).then(client => client.close()))
    const dueAt = startedAt + (1000 * logins.length) / LOGINS_A_SECOND
    result = await Promise.race([load, sleep(Math.max(0, dueAt - performance.now()), undefined)])
  }
}
