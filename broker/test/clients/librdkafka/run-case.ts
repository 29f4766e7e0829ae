/** Runs one case of librdkafka's suite, which build.sh has built. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, open, readFile, symlink, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { javaCommand, KAFKA_CLASS_PATH, QUICK_JVM } from '../../kafka/apache-kafka.ts'
import { PEERS } from '../../peers.ts'
import { kafkaVersionFor, parseCase, WITHOUT_AUTO_CREATE } from './cases.ts'
import { settingsFor } from './guarded.ts'

const HOME = join(PEERS, 'librdkafka')
const CASE_MS_MAX = 20 * 60_000

export interface SuiteSettings {
  readonly groupProtocol: string
  /** The brokers are Apache Kafka's. */
  readonly isKafka: boolean
  /** The contexts of librdkafka's `debug`, such as `cgrp,protocol`. */
  readonly debug: string | undefined
  readonly signal: AbortSignal
}

/**
 * @param folder for the case's log and other files
 * @returns why it has failed; undefined: it has passed
 */
export async function runCase(
  name: string,
  broker: string,
  folder: string,
  { groupProtocol, isKafka, debug, signal }: SuiteSettings,
): Promise<string | undefined> {
  const { test, part, listener = 'plaintext' } = parseCase(name)
  await writeTools(folder)
  const settings = await settingsFor(listener, folder)
  const config = [
    `bootstrap.servers=${broker}`,
    'test.timeout.multiplier=2',
    'test.topic.random=true',
    ...(debug === undefined ? [] : [`debug=${debug}`]),
    ...settings.config,
  ]
  await writeFile(join(folder, 'tests/test.conf'), `${config.join('\n')}\n`)
  const env = {
    ...settings.env,
    PATH: process.env.PATH,
    LD_LIBRARY_PATH: [join(HOME, 'src'), join(HOME, 'src-cpp')].join(delimiter),
    TESTS: test,
    SUBTESTS: part,
    TEST_SCENARIO: WITHOUT_AUTO_CREATE.includes(name) ? 'noautocreate' : 'default',
    TEST_KAFKA_VERSION: kafkaVersionFor(name, isKafka),
    TEST_CONSUMER_GROUP_PROTOCOL: groupProtocol,
    KAFKA_PATH: folder,
    BROKERS: broker,
  }
  const log = await open(join(folder, 'log'), 'w')
  // -L leaves out the tests that need no broker. Some of them connect to ports that are not ours.
  const child = spawn(join(HOME, 'tests/test-runner'), ['-p1', '-L'], {
    cwd: join(folder, 'tests'),
    env,
    stdio: ['ignore', log.fd, log.fd],
    timeout: CASE_MS_MAX,
    killSignal: 'SIGKILL',
    signal,
  })
  const [code, killedBy] = await once(child, 'exit')
    .catch(error => (signal.aborted ? [] : Promise.reject(error)))
    .finally(() => log.close())
  if (signal.aborted) return 'it was still running when the suite was stopped'

  const output = await readFile(join(folder, 'log'), 'latin1')
  if (code !== 0) {
    return /Test ".*" failed.*\n(.*)/.exec(output)?.[1] ?? `it ended with ${code ?? killedBy}`
  }
  // The runner also ends with 0 when it has skipped everything.
  const passed = part === undefined ? `Test ${test}.* PASSED` : `${part}.*: PASS`
  return new RegExp(passed).test(output) ? undefined : 'it has skipped itself'
}

/** The files that tests read, and the programs for Java that they call. */
async function writeTools(folder: string): Promise<void> {
  for (const name of ['tests/java', 'bin']) await mkdir(join(folder, name), { recursive: true })
  // Test 0053 reads a schema, and 0097 certificates.
  for (const name of ['src', 'tests/fixtures']) await symlink(join(HOME, name), join(folder, name))
  const quoted = (words: readonly string[]): string => words.map(word => `'${word}'`).join(' ')
  const script = (name: string, command: readonly string[]): Promise<void> =>
    writeFile(join(folder, name), `#!/bin/sh\nexec ${quoted(command)} "$@"\n`, { mode: 0o755 })
  await script('bin/kafka-topics.sh', javaCommand('org.apache.kafka.tools.TopicCommand'))
  await script('bin/kafka-acls.sh', javaCommand('org.apache.kafka.tools.AclCommand'))

  // Test 0098 calls `make java`, and then run-class.sh with the name of its producer's class.
  const producer = 'TransactionProducerCli'
  const source = join(HOME, `tests/java/${producer}.java`)
  const compile = quoted(['javac', '-proc:none', '-cp', KAFKA_CLASS_PATH, '-d', '.', source])
  const rules = `java: ${producer}.class\n${producer}.class:\n\t${compile}\n`
  await writeFile(join(folder, 'tests/Makefile'), rules)
  const withClass = javaCommand(producer, QUICK_JVM, [KAFKA_CLASS_PATH, '.'].join(delimiter))
  await script('tests/java/run-class.sh', withClass.slice(0, -1))
}
