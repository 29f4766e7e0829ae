/**
 * The workloads `tls` and `logins`: one broker with a plain listener and one with TLS.
 *
 * Both loads take turns with and without TLS or logins. Each login has a new connection and a full
 * handshake. The process that logs in has the lowest priority, because a login costs it more CPU
 * time than the broker. A handshake with P-384 blocks the main thread for milliseconds.
 */

import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { Child } from '../../../bench/harness/child.ts'
import { inTurns } from '../../../bench/harness/in-turns.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { percentile, sum } from '../../../bench/harness/statistics.ts'
import { atLeast, atMost } from '../../../bench/harness/targets.ts'
import type { SaslMechanism } from '../../src/index.ts'
import { freePorts } from '../../src/network/free-ports.ts'
import { makeCertificates } from '../../test/logins/openssl.ts'
import type { Login } from '../../test/support/login.ts'
import { countMessages, createTopic } from '../../test/support/wire-client.ts'
import { BrokerProcess, type BrokerSettings } from '../brokers/broker-process.ts'
import { LARGE, type LoadResult, PACED, type Topic } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import type { BenchContext, Variant } from '../context.ts'

const PARTITIONS = 16
const USER = { username: 'bench', password: 'the password of the bench' }
const PROGRAM = new URL('../clients/run-logins.js', import.meta.url)

type Place = Omit<Topic, 'topic'>

/** @param use gets the way by the plain listener, and that by the other */
async function withListeners(
  context: BenchContext,
  settings: Pick<BrokerSettings, 'bucket' | 'cacheBytesMax' | 'upkeep'>,
  mechanism: SaslMechanism,
  use: (plain: Place, secure: Place & { login: Login }) => Promise<Round>,
): Promise<Round> {
  const folder = await mkdtemp(join(context.directory, 'certificates-'))
  const { caFile, broker: tls } = makeCertificates(folder)
  const [port] = await freePorts(1)
  const listeners = [{}, { port, tls, sasl: [mechanism] }]
  const users = { [USER.username]: USER.password }
  await using broker = await BrokerProcess.start(context, { ...settings, listeners, users })
  const login = { caFile, sasl: { mechanism, ...USER } }
  const plain = { address: broker.address, partitions: PARTITIONS }
  return await use(plain, { ...plain, address: `127.0.0.1:${port}`, login })
}

export function tlsThroughput(context: BenchContext): Variant[] {
  const { generator, isSmall } = context
  const messages = (isSmall ? 2 : 320) * LARGE.batchMessages
  const variantOf = (name: 'produce' | 'consume'): Variant => ({
    variant: `${name}, 1 KiB, 16 partitions, TLS`,
    unit: 'messages',
    operationBytes: LARGE.messageBytes,
    targets: [atLeast('of that rate', 0.6)],
    run: answers => {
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

        for (const result of results.flat()) answers.expect(result.messages, messages)
        const written = name === 'produce' ? 3 + 2 * turns : 1
        answers.expect(await countMessages(plain.address, topic), written * messages)
        const [plainMs, elapsedMs] = results.map(side => joined(side).elapsedMs)
        const details = {
          'MB/s without TLS': (turns * messages * LARGE.messageBytes) / plainMs / 1000,
          'of that rate': plainMs / elapsedMs,
        }
        return { operations: turns * messages, elapsedMs, details }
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
    targets: [atMost('times the p99', 2)],
    run: answers =>
      withListeners(context, settings, mechanism, async (plain, secure) => {
        const topic = 'measured'
        // The client also names P-256, because the certificates have it.
        const login = { ...secure.login, ecdhCurve: `${curve}:P-256` }
        const load = { ...PACED, ...plain, topic, messages }
        const paced = (): Promise<LoadResult> => ownGenerator.produce(load)
        const { isSmall } = context
        await using logins = new Child(PROGRAM, { address: secure.address, login, isSmall })
        await logins.answer()
        const rates: number[] = []
        const beside = async (): Promise<LoadResult> => {
          await logins.ask('begin')
          const result = await paced()
          rates.push(await logins.ask('end'))
          return result
        }
        await createTopic(plain.address, topic, PARTITIONS)
        const [quiet, busy] = (await inTurns(turns, [paced, beside])).map(joined)

        answers.expect(await countMessages(plain.address, topic), 2 * (1 + turns) * messages)
        const [quietMs, busyMs] = [quiet, busy].map(one => percentile(one.latenciesMs, 0.99))
        const details = {
          'logins a second': Math.min(...rates),
          'ms p99 without': quietMs,
          'ms p99 with': busyMs,
          'times the p99': busyMs / quietMs,
        }
        return { operations: busy.messages, elapsedMs: busy.elapsedMs, details }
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
    messages: sum(results.map(({ messages }) => messages)),
    elapsedMs: sum(results.map(({ elapsedMs }) => elapsedMs)),
    latenciesMs: results.flatMap(({ latenciesMs }) => latenciesMs),
  }
}
