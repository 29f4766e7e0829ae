/**
 * The workloads `tls` and `logins`: one broker with a plain listener and one with TLS.
 *
 * Both loads take turns with and without TLS or logins. Each login has a new connection and a full
 * handshake. The process that logs in has the lowest priority, because a login costs it more CPU
 * time than the broker. A handshake with P-384 blocks the main thread for milliseconds.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Answers } from '../../bench/answers.ts'
import type { Round } from '../../bench/measure.ts'
import type { SaslMechanism } from '../src/index.ts'
import { freePorts } from '../src/network/free-ports.ts'
import type { Login } from '../test/support/login.ts'
import { countMessages, createTopic } from '../test/support/wire-client.ts'
import { answerOf, BrokerProcess, type BrokerSettings } from './broker-process.ts'
import { makeCertificates } from './certificates.ts'
import { quantileMs } from './fast-topics.ts'
import { inTurns } from './in-turns.ts'
import { LARGE, type LoadResult, SINGLE, type Topic } from './load.ts'
import { ownGenerator } from './own-generator.ts'
import type { BenchContext, Variant } from './workloads.ts'

const PARTITIONS = 16
const USER = { username: 'bench', password: 'the password of the bench' }
const PROGRAM = fileURLToPath(new URL('./run-logins.js', import.meta.url))

type Place = Omit<Topic, 'topic'>

/** @param use gets the way by the plain listener, and that by the other */
async function withListeners(
  { directory, profiles }: BenchContext,
  settings: Pick<BrokerSettings, 'bucket' | 'cacheBytesMax' | 'upkeep'>,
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
        const turns = isSmall ? 1 : 4
        const results = await inTurns(turns, [() => load(plain), () => load(secure)])
        const answers = new Answers()
        for (const result of results.flat()) answers.expect(result.messages, messages)
        const written = name === 'produce' ? 3 + 2 * turns : 1
        answers.expect(await countMessages(plain.address, topic), written * messages)
        const [plainMs, elapsedMs] = results.map(side => joined(side).elapsedMs)
        const details = {
          'MB/s without TLS': (turns * messages * LARGE.messageBytes) / plainMs / 1000,
          'of that rate (must: 0.6)': plainMs / elapsedMs,
        }
        return { operations: turns * messages, elapsedMs, answers, details }
      })
    },
  })
  return [variantOf('produce'), variantOf('consume')]
}

export function besideLogins(context: BenchContext): Variant[] {
  const [turns, messages] = context.isSmall ? [1, 16] : [2, 5000]
  // A job of levelling would fall into one turn, and decide the p99 of that side.
  const settings = { bucket: 'directory', upkeep: { levelling: false } } as const
  const variantOf = (mechanism: SaslMechanism, curve: string): Variant => ({
    variant: `1000 a second, ${mechanism}, ${curve}`,
    unit: 'messages',
    run: () =>
      withListeners(context, settings, mechanism, async (plain, secure) => {
        const topic = 'measured'
        // The client also names P-256, because the certificates have it.
        const login = { ...secure.login, ecdhCurve: `${curve}:P-256` }
        const load = { ...SINGLE, ...plain, topic, inFlight: 10_000, perSecond: 1000, messages }
        const paced = (): Promise<LoadResult> => ownGenerator.produce(load)
        using logins = new LoginLoad(secure.address, login)
        const beside = (): Promise<LoadResult> => logins.beside(paced)
        await createTopic(plain.address, topic, PARTITIONS)
        const [quiet, busy] = (await inTurns(turns, [paced, beside])).map(joined)
        const answers = new Answers()
        answers.expect(await countMessages(plain.address, topic), 2 * (1 + turns) * messages)
        const details = {
          'logins a second': logins.loginsASecond,
          'ms p99 without': quantileMs(quiet, 0.99),
          'ms p99 with': quantileMs(busy, 0.99),
          'times the p99 (must: at most 2)': quantileMs(busy, 0.99) / quantileMs(quiet, 0.99),
        }
        return { operations: busy.messages, elapsedMs: busy.elapsedMs, answers, details }
      }),
  })
  return [
    variantOf('SCRAM-SHA-512', 'X25519'),
    variantOf('PLAIN', 'X25519'),
    variantOf('SCRAM-SHA-512', 'P-384'),
  ]
}

function joined(results: readonly LoadResult[]): LoadResult {
  return {
    messages: results.reduce((sum, { messages }) => sum + messages, 0),
    elapsedMs: results.reduce((sum, { elapsedMs }) => sum + elapsedMs, 0),
    latenciesMs: results.flatMap(({ latenciesMs }) => latenciesMs),
  }
}

/** The process of run-logins.ts. */
class LoginLoad implements Disposable {
  /** The lowest rate of logins that any turn has reached. */
  loginsASecond = Number.POSITIVE_INFINITY
  readonly #child: ChildProcess
  readonly #ready: Promise<unknown>

  constructor(address: string, login: Login) {
    this.#child = fork(PROGRAM, [JSON.stringify({ address, login })])
    this.#ready = answerOf(this.#child)
  }

  async beside<T>(work: () => Promise<T>): Promise<T> {
    await this.#ready
    await this.#ask('begin')
    const result = await work()
    this.loginsASecond = Math.min(this.loginsASecond, (await this.#ask('end')) as number)
    return result
  }

  #ask(message: string): Promise<unknown> {
    this.#child.send(message)
    return answerOf(this.#child)
  }

  [Symbol.dispose](): void {
    this.#child.kill()
  }
}
