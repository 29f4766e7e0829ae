/** Runs one case of librdkafka's suite, which build.sh has built. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, open, readFile, symlink, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { javaCommand } from '../../kafka/apache-kafka.ts'
import { PEERS } from '../../peers.ts'
import { kafkaVersionFor, WITHOUT_AUTO_CREATE } from './cases.ts'

const HOME = join(PEERS, 'librdkafka')
const CASE_MS_MAX = 20 * 60_000

/**
 * @param folder for the case's log and other files
 * @returns why it has failed; undefined: it has passed
 */
export async function runCase(
  name: string,
  broker: string,
  folder: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const test = name.slice(0, 4)
  const part = name[4] === ':' ? name.slice(5) : undefined
  await writeFiles(folder, broker)
  const env = {
    PATH: process.env.PATH,
    LD_LIBRARY_PATH: [join(HOME, 'src'), join(HOME, 'src-cpp')].join(delimiter),
    TESTS: test,
    SUBTESTS: part,
    TEST_SCENARIO: WITHOUT_AUTO_CREATE.includes(name) ? 'noautocreate' : 'default',
    TEST_KAFKA_VERSION: kafkaVersionFor(test),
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
  const [code, killedBy] = await once(child, 'exit').finally(() => log.close())

  const output = await readFile(join(folder, 'log'), 'latin1')
  if (code !== 0) {
    return /Test ".*" failed.*\n(.*)/.exec(output)?.[1] ?? `it ended with ${code ?? killedBy}`
  }
  // The runner also ends with 0 when it has skipped everything.
  const passed = part === undefined ? `Test ${test}.* PASSED` : `${part}.*: PASS`
  return new RegExp(passed).test(output) ? undefined : 'it has skipped itself'
}

/** The config of the clients, and Kafka's tool for topics, which some tests call. */
async function writeFiles(folder: string, broker: string): Promise<void> {
  for (const name of ['tests', 'bin']) await mkdir(join(folder, name), { recursive: true })
  // Test 0053 reads a schema from ../src.
  await symlink(join(HOME, 'src'), join(folder, 'src'))
  const config = [
    `bootstrap.servers=${broker}`,
    'test.timeout.multiplier=2',
    'test.topic.random=true',
  ]
  await writeFile(join(folder, 'tests/test.conf'), `${config.join('\n')}\n`)
  const tool = javaCommand('org.apache.kafka.tools.TopicCommand').map(word => `'${word}'`)
  const script = `#!/bin/sh\nexec ${tool.join(' ')} "$@"\n`
  await writeFile(join(folder, 'bin/kafka-topics.sh'), script, { mode: 0o755 })
}
