/**
 * Goal: docs/broker/compatibility.md names every client of the tests, with its pinned version.
 * @slow
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { CLIENTS } from './clients.ts'
import { PEER_CLIENTS } from './peers/peer-clients.ts'

const HERE = 'broker/test/clients'
const KAFKA = ['broker/test/kafka/pom.xml', '<kafka.version>'] as const
const PROGRAMS = ['broker/test/programs/pom.xml', '<kafka.version>'] as const

/** For each row of the table: the file that pins its version, and the text before the version. */
const PINS: Readonly<Record<string, readonly [file: string, before: string]>> = {
  kafkajs: ['broker/package.json', '"kafkajs": "'],
  '@platformatic/kafka': ['scripts/client/package.json', '"@platformatic/kafka": "'],
  Java: KAFKA,
  "Kafka's console tools": KAFKA,
  'Kafka Streams': PROGRAMS,
  'Kafka Connect': PROGRAMS,
  'MirrorMaker 2': PROGRAMS,
  Debezium: ['broker/test/programs/debezium/pom.xml', 'postgres</artifactId>\n      <version>'],
  'franz-go': [`${HERE}/go/go.mod`, 'github.com/twmb/franz-go v'],
  Sarama: [`${HERE}/go/go.mod`, 'github.com/IBM/sarama v'],
  "Debian's Sarama": [`${HERE}/go/old-sarama.txt`, 'sarama-dev='],
  'confluent-kafka': [`${HERE}/requirements.txt`, 'confluent-kafka=='],
  librdkafka: [`${HERE}/librdkafka/build.sh`, '\nversion='],
  "Debian's librdkafka": ['.ci/install', 'librdkafka1='],
  kcat: ['.ci/install', 'kcat='],
  "Debian's confluent-kafka": ['.ci/install', 'python3-confluent-kafka='],
  'kafka-python': ['.ci/install', 'python3-kafka='],
}

const page = readFileSync('docs/broker/compatibility.md', 'utf8')
const rows = [...page.matchAll(/^\| (.+?) \| (\d+\.\d+\.\d+) \|/gm)]
const documented = Object.fromEntries(rows.map(([, name, version]) => [name, version]))

test('the table has the pinned versions', () => {
  const pinned = Object.entries(PINS).map(([name, [file, before]]) => {
    const [, after = ''] = readFileSync(file, 'utf8').split(before)
    return [name, /^[\d.]*\d/.exec(after)?.[0]]
  })
  assert.deepEqual(documented, Object.fromEntries(pinned))
})

test('the table has every client', () => {
  const names = [...CLIENTS, ...PEER_CLIENTS].map(({ name }) => name)
  assert.deepEqual(
    names.filter(name => !(name in documented)),
    [],
  )
})
