/** The clients of npm and of Debian, and whether a client is there. */
import { skipFor } from '../peers.ts'
import { ALL_CODECS, type Client } from './client.ts'
import { kcatClient } from './kcat-client.ts'
import { KAFKAJS, PLATFORMATIC } from './node-transactions.ts'
import { programClient } from './program-client.ts'
import { isInstalled, pythonCommand } from './programs.ts'

/** Debian's own: it has the packages, also when there is another one. */
const PYTHON = '/usr/bin/python3'

const confluentClient = programClient(
  "Debian's confluent-kafka",
  pythonCommand(PYTHON, 'confluent_client.py'),
  { codecs: ALL_CODECS, canBeIdempotent: true, hasTransactions: true, canDeleteGroups: false },
)
const kafkaPythonClient = programClient(
  'kafka-python',
  pythonCommand(PYTHON, 'kafka_python_client.py'),
  { codecs: ['none', 'gzip'], canBeIdempotent: false, canDeleteGroups: true },
)

function fromDebian(client: Client, name: string, check: readonly string[]): Client {
  if (isInstalled(check)) return client
  return { ...client, whyMissing: `Debian's package ${name} is not installed` }
}

export const KCAT: Client = fromDebian(kcatClient, 'kcat', ['kcat', '-V'])

export const CLIENTS: readonly Client[] = [
  KAFKAJS,
  PLATFORMATIC,
  KCAT,
  fromDebian(confluentClient, 'python3-confluent-kafka', [PYTHON, '-c', 'import confluent_kafka']),
  fromDebian(kafkaPythonClient, 'python3-kafka', [PYTHON, '-c', 'import kafka']),
]

/** For the `skip` of a test that needs the client. */
export function skipOf(client: Client): string | false {
  return skipFor(client.whyMissing)
}
