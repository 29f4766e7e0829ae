/** The clients that install.sh installs. */
import { delimiter, join } from 'node:path'
import { javaCommand, KAFKA_CLASS_PATH, QUICK_JVM } from '../../kafka/apache-kafka.ts'
import { PEERS } from '../../peers.ts'
import { ALL_CODECS, type Client } from '../client.ts'
import { type Features, programClient } from '../program-client.ts'
import { isInstalled, pythonCommand } from '../programs.ts'

const HOME = join(PEERS, 'clients')
/** It has the current confluent-kafka. */
export const PEER_PYTHON: string = join(HOME, 'python/bin/python')
const ALL_FEATURES: Features = {
  codecs: ALL_CODECS,
  canBeIdempotent: true,
  canDeleteGroups: true,
  hasTransactions: true,
  hasConsumerProtocol: true,
}

/**
 * @param part of install.sh, which keeps the checksums of the sources that it has installed
 * @returns undefined: the part is installed
 */
export function whyNoPart(name: string, part: string): string | undefined {
  if (isInstalled(['sha256sum', '--check', join(HOME, part, 'sources')])) return undefined
  return `${name} is missing or outdated: npm run dev -- clients:install`
}

function peerClient(
  name: string,
  part: string,
  command: readonly string[],
  features: Features = ALL_FEATURES,
): Client {
  const client = programClient(name, command, features)
  const whyMissing = whyNoPart(name, part)
  return whyMissing === undefined ? client : { ...client, whyMissing }
}

/** The command line of a Java program that install.sh has compiled. It needs JAVA installed. */
export function javaProgram(mainClass: string, jvm: readonly string[] = []): string[] {
  const classPath = [KAFKA_CLASS_PATH, join(HOME, 'java')].join(delimiter)
  return javaCommand(mainClass, [...QUICK_JVM, ...jvm], classPath)
}

export const JAVA: Client = peerClient('Java', 'java', javaProgram('JavaClient'))
export const FRANZ: Client = peerClient('franz-go', 'go', [join(HOME, 'go/franz')])
export const SARAMA: Client = peerClient('Sarama', 'go', [join(HOME, 'go/sarama')], {
  ...ALL_FEATURES,
  hasConsumerProtocol: false,
})
export const CONFLUENT: Client = peerClient(
  'confluent-kafka',
  'python',
  pythonCommand(PEER_PYTHON, 'confluent_client.py'),
)
/** It sends old versions of requests, and leaves the greatest timestamp of a batch unset. */
export const OLD_SARAMA: Client = peerClient(
  "Debian's Sarama",
  'old-sarama',
  [join(HOME, 'old-sarama/sarama')],
  // zstd needs a newer version of Produce than it has.
  { codecs: ['none', 'gzip', 'snappy', 'lz4'], canBeIdempotent: true, canDeleteGroups: false },
)

export const PEER_CLIENTS: readonly Client[] = [JAVA, FRANZ, SARAMA, CONFLUENT, OLD_SARAMA]
