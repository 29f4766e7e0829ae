/**
 * `npm run dev -- reference:kafka` writes the file that definitions.test.ts reads. Kafka's jar of
 * clients has the definitions of its messages, as JSON with comments. Needs Maven and a JDK.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { referenceData } from '../../../test/support/reference-data.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'

/** Of these the broker has versions of Kafka 4.0. Of all others it has old ones, which 4.0 lacks. */
const FROM_KAFKA_4 =
  /^(Produce|ApiVersions|EndTxn|TxnOffsetCommit|ConsumerGroup(Heartbeat|Describe))Re/
const MESSAGES = 'common/message'

async function definitionsOf(version: string): Promise<[string, { validVersions: string }][]> {
  const cwd = await temporaryDirectory()
  const run = (program: string, ...args: string[]) =>
    execFileSync(program, args, { cwd, stdio: 'inherit' })
  try {
    const copy = 'org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy'
    const artifact = `-Dartifact=org.apache.kafka:kafka-clients:${version}`
    run('mvn', '--batch-mode', '--quiet', copy, artifact, `-DoutputDirectory=${cwd}`)
    run('jar', 'xf', `kafka-clients-${version}.jar`, MESSAGES)
    const names = readdirSync(join(cwd, MESSAGES)).filter(name => name.endsWith('.json'))
    return names.map(name => {
      const text = readFileSync(join(cwd, MESSAGES, name), 'utf8')
      const definition = JSON.parse(text.replace(/("(?:[^"\\]|\\.)*")|\/\/.*/g, '$1'))
      return [definition.name, definition]
    })
  } finally {
    rmSync(cwd, { recursive: true })
  }
}

const definitions = Object.fromEntries([
  ...(await definitionsOf('3.8.0')),
  ...(await definitionsOf('4.0.0')).filter(([name]) => FROM_KAFKA_4.test(name)),
])
// Like Kafka 4.0, the broker still advertises the versions 0 to 2.
definitions.ProduceRequest.validVersions = '0-12'
definitions.ProduceResponse.validVersions = '0-12'
const file = referenceData('kafka-messages/messages-4.json')
mkdirSync(dirname(file), { recursive: true })
writeFileSync(file, JSON.stringify(definitions))
console.log(`Wrote ${file}`)
